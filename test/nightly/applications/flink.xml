<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- The libraries of java/FlinkJob.java. Only flink_test.go downloads them, in `make test-long`:
       mvn -q -B -f flink.xml -Dflink=VERSION -Dconnector=VERSION dependency:copy-dependencies -DoutputDirectory=DIR -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>causeway</groupId>
  <artifactId>flink-libs</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-clients</artifactId>
      <version>${flink}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-connector-base</artifactId>
      <version>${flink}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-connector-kafka</artifactId>
      <version>${connector}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-reload4j</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
