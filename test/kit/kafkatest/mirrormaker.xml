<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- MirrorMaker 2, to be run beside Causeway:
       mvn -q -B -f mirrormaker.xml -Dkafka=VERSION dependency:copy-dependencies -DoutputDirectory=DIR -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>causeway</groupId>
  <artifactId>kafka-mirror</artifactId>
  <version>1</version>
  <properties>
    <kafka>3.9.2</kafka>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>connect-mirror</artifactId>
      <version>${kafka}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-reload4j</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
