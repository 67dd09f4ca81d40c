#!/usr/bin/env bash
# Artemis 2.57.0 (Maven `artemis-selector`) and RocketMQ 5.5.0 (`rocketmq-filter`): valid selectors select the wrong messages.
#
# In SQL-92 `NOT i = 4` means `NOT (i = 4)`; both libraries give the two different results. In Artemis equality depends on the
# order of its sides when one is a byte. RocketMQ does not take the number 0.0. Here i is the int 5, y the byte 5 and d is 2.5;
# RocketMQ has them as texts. The libraries run without their brokers.
#
# Seen:
#   NOT (i = 4): Artemis true, RocketMQ true
#   NOT i = 4: Artemis false, RocketMQ false
#   y = i: Artemis true, RocketMQ true
#   i = y: Artemis false, RocketMQ true
#   d > 0.1: Artemis true, RocketMQ true
#   d > 0.0: Artemis true, RocketMQ refused
set -euo pipefail

expected=$(sed -n 's/^#   //p' "$0")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

cat >pom.xml <<'XML'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>findings</groupId>
  <artifactId>selectors</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.artemis</groupId><artifactId>artemis-selector</artifactId><version>2.57.0</version></dependency>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-filter</artifactId><version>5.5.0</version></dependency>
  </dependencies>
</project>
XML
mvn -q -B dependency:copy-dependencies -DoutputDirectory=lib >maven.log || { cat maven.log; exit 1; }

cat >Select.java <<'JAVA'
import java.lang.reflect.Proxy;
import java.util.Map;
import org.apache.activemq.artemis.selector.filter.Filterable;
import org.apache.rocketmq.filter.expression.EvaluationContext;
import org.apache.rocketmq.filter.expression.MQFilterException;

public class Select {
    static <T> T message(Class<T> type, Map<String, ?> properties) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type},
            (self, method, names) -> names == null ? null : properties.get(names[0].toString())));
    }

    public static void main(String[] selectors) throws Exception {
        var typed = message(Filterable.class, Map.of("i", 5, "y", (byte) 5, "d", 2.5));
        var texts = message(EvaluationContext.class, Map.of("i", "5", "y", "5", "d", "2.5"));
        for (var selector : selectors) {
            var artemis = org.apache.activemq.artemis.selector.impl.SelectorParser.parse(selector).matches(typed);
            Object rocketMq;
            try {
                rocketMq = org.apache.rocketmq.filter.parser.SelectorParser.parse(selector).matches(texts);
            } catch (MQFilterException refusal) {
                rocketMq = "refused";
            }
            System.out.println(selector + ": Artemis " + artemis + ", RocketMQ " + rocketMq);
        }
    }
}
JAVA
java -cp 'lib/*' Select.java 'NOT (i = 4)' 'NOT i = 4' 'y = i' 'i = y' 'd > 0.1' 'd > 0.0' | tee seen
diff - seen <<<"$expected"
