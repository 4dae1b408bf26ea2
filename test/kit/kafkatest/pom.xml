<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Real brokers for tests. Used by `make kafka` and by this package:
       mvn -q -B -f pom.xml -Dkafka=VERSION dependency:copy-dependencies -DoutputDirectory=DIR -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>causeway</groupId>
  <artifactId>kafka-libs</artifactId>
  <version>1</version>
  <properties>
    <kafka>3.9.2</kafka>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>${kafka}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-tools</artifactId>
      <version>${kafka}</version>
    </dependency>
    <!-- The brokers' own binding differs between 3.9 and 4.x; this one works with both. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-reload4j</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
