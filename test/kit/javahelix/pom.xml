<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Java Helix for tests. Used by `make kafka` and by this package:
       mvn -q -B -f pom.xml -Dhelix=VERSION dependency:copy-dependencies -DoutputDirectory=DIR -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>causeway</groupId>
  <artifactId>helix-libs</artifactId>
  <version>1</version>
  <properties>
    <helix>0.6.8</helix>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.helix</groupId>
      <artifactId>helix-core</artifactId>
      <version>${helix}</version>
    </dependency>
  </dependencies>
</project>
