<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Brokers of old Kafka releases for tests. Kafka 1.1 has no Scala 2.13 build. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>causeway</groupId>
  <artifactId>old-kafka-libs</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.12</artifactId>
      <version>${kafka}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-reload4j</artifactId>
      <version>1.7.36</version>
    </dependency>
    <!-- Kafka 0.10 uses javax.xml.bind, which Java 11 removed. -->
    <dependency>
      <groupId>javax.xml.bind</groupId>
      <artifactId>jaxb-api</artifactId>
      <version>2.3.1</version>
    </dependency>
  </dependencies>
</project>
