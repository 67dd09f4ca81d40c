// Scenarios of Jakarta Messaging by Qpid JMS against a cluster of three. One line on stdout for each; see ../suite.ts.
import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.InvalidSelectorException;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageListener;
import jakarta.jms.MessageProducer;
import jakarta.jms.ObjectMessage;
import jakarta.jms.Queue;
import jakarta.jms.QueueBrowser;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.TemporaryTopic;
import jakarta.jms.TextMessage;
import jakarta.jms.Topic;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

public final class JmsScenarios {
    private static final long WAIT_MS = 120_000;
    private static final long SHORT_MS = 700;
    private static final List<String> PORTS = new ArrayList<>();

    interface Scenario {
        void run() throws Exception;
    }

    private static String uri(int broker) {
        return "amqp://127.0.0.1:" + PORTS.get(broker) + "?jms.connectTimeout=60000&jms.requestTimeout=60000";
    }

    private static Connection connect(int broker, String clientId) throws JMSException {
        JmsConnectionFactory factory = new JmsConnectionFactory(uri(broker));
        if (clientId != null) factory.setClientID(clientId);
        Connection connection = factory.createConnection();
        connection.start();
        return connection;
    }

    private static void expect(Object wanted, Object found) {
        if (!String.valueOf(wanted).equals(String.valueOf(found))) {
            throw new AssertionError("expected " + wanted + ", not " + found);
        }
    }

    private static String textOf(Message message) throws JMSException {
        return message == null ? null : ((TextMessage) message).getText();
    }

    /** Texts until nothing comes for a moment. */
    private static List<String> texts(MessageConsumer consumer, int count) throws JMSException {
        List<String> texts = new ArrayList<>();
        while (texts.size() < count) {
            Message message = consumer.receive(WAIT_MS);
            if (message == null) break;
            texts.add(textOf(message));
        }
        Message more = consumer.receive(SHORT_MS);
        if (more != null) texts.add("too many: " + textOf(more));
        return texts;
    }

    private static void queues() throws Exception {
        try (Connection here = connect(0, null); Connection there = connect(2, null)) {
            Session session = here.createSession(Session.AUTO_ACKNOWLEDGE);
            Session other = there.createSession(Session.AUTO_ACKNOWLEDGE);
            MessageConsumer consumer = other.createConsumer(other.createQueue("jms-work"));
            expect(null, consumer.receiveNoWait());
            MessageProducer producer = session.createProducer(session.createQueue("jms-work"));
            List<String> sent = new ArrayList<>();
            for (int number = 0; number < 300; number++) {
                producer.send(session.createTextMessage("text " + number));
                sent.add("text " + number);
            }
            expect(sent, texts(consumer, 300));
            // A producer without a destination names one for each message.
            MessageProducer anonymous = session.createProducer(null);
            anonymous.send(session.createQueue("jms-work"), session.createTextMessage("anonymous"));
            expect("anonymous", textOf(consumer.receive(WAIT_MS)));
        }
    }

    private static void messageTypes() throws Exception {
        try (Connection here = connect(0, null); Connection there = connect(1, null)) {
            Session session = here.createSession();
            Session other = there.createSession();
            MessageProducer producer = session.createProducer(session.createQueue("jms-types"));
            MessageConsumer consumer = other.createConsumer(other.createQueue("jms-types"));
            BytesMessage bytes = session.createBytesMessage();
            bytes.writeInt(7);
            bytes.writeUTF("seven");
            MapMessage map = session.createMapMessage();
            map.setShort("short", (short) 3);
            map.setDouble("double", 2.5);
            StreamMessage stream = session.createStreamMessage();
            stream.writeLong(1L << 40);
            stream.writeString("x");
            ObjectMessage object = session.createObjectMessage(new TreeMap<>(Map.of("a", 1)));
            Message empty = session.createMessage();
            empty.setByteProperty("byte", (byte) 1);
            empty.setShortProperty("short", (short) 2);
            empty.setIntProperty("int", 3);
            empty.setLongProperty("long", 4L);
            empty.setFloatProperty("float", 0.5f);
            empty.setDoubleProperty("double", 0.25);
            empty.setBooleanProperty("boolean", true);
            empty.setStringProperty("string", "eight");
            empty.setJMSCorrelationID("c-1");
            empty.setJMSType("kind");
            for (Message message : List.of(bytes, map, stream, object, empty)) producer.send(message);
            BytesMessage gotBytes = (BytesMessage) consumer.receive(WAIT_MS);
            expect("7 seven", gotBytes.readInt() + " " + gotBytes.readUTF());
            MapMessage gotMap = (MapMessage) consumer.receive(WAIT_MS);
            expect("3 2.5", gotMap.getObject("short") + " " + gotMap.getObject("double"));
            expect(Short.class, gotMap.getObject("short").getClass());
            StreamMessage gotStream = (StreamMessage) consumer.receive(WAIT_MS);
            expect((1L << 40) + " x", gotStream.readLong() + " " + gotStream.readString());
            expect("{a=1}", ((ObjectMessage) consumer.receive(WAIT_MS)).getObject());
            Message got = consumer.receive(WAIT_MS);
            Map<String, String> types = new TreeMap<>();
            for (Object name : Collections.list(got.getPropertyNames())) {
                Object value = got.getObjectProperty((String) name);
                if (!((String) name).startsWith("JMSX")) types.put((String) name, value.getClass().getSimpleName() + value);
            }
            String all = "{boolean=Booleantrue, byte=Byte1, double=Double0.25, float=Float0.5, int=Integer3, long=Long4, short=Short2, string=Stringeight}";
            expect(all, types);
            expect("c-1 kind", got.getJMSCorrelationID() + " " + got.getJMSType());
            expect(empty.getJMSMessageID(), got.getJMSMessageID());
        }
    }

    private static void topics() throws Exception {
        try (Connection here = connect(0, "jms-topics"); Connection there = connect(1, null)) {
            Session session = here.createSession();
            Session other = there.createSession();
            Topic topic = session.createTopic("jms.news");
            MessageConsumer one = other.createConsumer(topic);
            MessageConsumer two = session.createConsumer(topic);
            MessageConsumer foreign = session.createConsumer(topic, null, true);
            MessageConsumer many = other.createConsumer(other.createTopic("jms.#"));
            session.createProducer(topic).send(session.createTextMessage("first"));
            other.createProducer(topic).send(other.createTextMessage("second"));
            Set<String> both = new TreeSet<>(List.of("first", "second"));
            for (MessageConsumer consumer : List.of(one, two, many)) {
                expect(both, new TreeSet<>(texts(consumer, 2)));
            }
            // Messages of one's own connection are not wanted.
            expect("[second]", texts(foreign, 1));
            // Nobody listens, and nobody minds.
            session.createProducer(session.createTopic("nobody")).send(session.createTextMessage("x"));
        }
    }

    private static void durableSubscriptions() throws Exception {
        try (Connection publisher = connect(0, null)) {
            Session session = publisher.createSession();
            Topic topic = session.createTopic("jms-durable");
            MessageProducer producer = session.createProducer(topic);
            try (Connection subscriber = connect(1, "jms-subscriber")) {
                subscriber.createSession().createDurableSubscriber(topic, "sub").close();
            }
            producer.send(session.createTextMessage("while it is away"));
            try (Connection subscriber = connect(2, "jms-subscriber")) {
                Session own = subscriber.createSession();
                MessageConsumer consumer = own.createDurableSubscriber(topic, "sub");
                expect("[while it is away]", texts(consumer, 1));
                producer.send(session.createTextMessage("while it is there"));
                expect("while it is there", textOf(consumer.receive(WAIT_MS)));
                try {
                    own.unsubscribe("sub");
                    throw new AssertionError("a subscription was ended while it is used");
                } catch (JMSException expected) {
                    consumer.close();
                }
                producer.send(session.createTextMessage("lost"));
                // Another selector is another subscription.
                MessageConsumer selecting = own.createDurableSubscriber(topic, "sub", "wanted = TRUE", false);
                Message wanted = session.createTextMessage("wanted");
                wanted.setBooleanProperty("wanted", true);
                producer.send(session.createTextMessage("not wanted"));
                producer.send(wanted);
                expect("[wanted]", texts(selecting, 1));
                selecting.close();
                own.unsubscribe("sub");
                try {
                    own.unsubscribe("sub");
                    throw new AssertionError("an unknown subscription was ended");
                } catch (JMSException expected) {
                    // As it must be.
                }
            }
        }
    }

    private static void sharedSubscriptions() throws Exception {
        try (Connection here = connect(0, "jms-sharing"); Connection anonymous = connect(1, null); Connection other = connect(2, null)) {
            Session session = here.createSession();
            Topic topic = session.createTopic("jms-shared");
            List<MessageConsumer> own = List.of(session.createSharedConsumer(topic, "jms-s"), session.createSharedConsumer(topic, "jms-s"));
            List<MessageConsumer> all = List.of(
                    anonymous.createSession().createSharedConsumer(topic, "jms-s"),
                    other.createSession().createSharedConsumer(topic, "jms-s"));
            List<MessageConsumer> durable = List.of(
                    anonymous.createSession().createSharedDurableConsumer(topic, "jms-d"),
                    other.createSession().createSharedDurableConsumer(topic, "jms-d"));
            MessageProducer producer = session.createProducer(topic);
            Set<String> sent = new TreeSet<>();
            for (int number = 0; number < 40; number++) {
                producer.send(session.createTextMessage("m" + number));
                sent.add("m" + number);
            }
            for (List<MessageConsumer> group : List.of(own, all, durable)) {
                List<String> got = new ArrayList<>();
                for (long end = System.currentTimeMillis() + WAIT_MS; got.size() < 40 && System.currentTimeMillis() < end; ) {
                    for (MessageConsumer consumer : group) {
                        for (Message next; (next = consumer.receive(SHORT_MS)) != null; ) got.add(textOf(next));
                    }
                }
                expect(40, got.size());
                expect(sent, new TreeSet<>(got));
            }
            for (MessageConsumer consumer : durable) consumer.close();
            producer.send(session.createTextMessage("kept"));
            Session again = other.createSession();
            MessageConsumer consumer = again.createSharedDurableConsumer(topic, "jms-d");
            expect("[kept]", texts(consumer, 1));
            consumer.close();
            again.unsubscribe("jms-d");
        }
    }

    private static void temporaryDestinations() throws Exception {
        try (Connection client = connect(0, null); Connection server = connect(1, null)) {
            Session serving = server.createSession();
            MessageProducer answers = serving.createProducer(null);
            serving.createConsumer(serving.createQueue("jms-rpc")).setMessageListener(request -> {
                try {
                    Message answer = serving.createTextMessage(textOf(request).toUpperCase());
                    answer.setJMSCorrelationID(request.getJMSMessageID());
                    answers.send(request.getJMSReplyTo(), answer);
                } catch (JMSException error) {
                    error.printStackTrace();
                }
            });
            Session session = client.createSession();
            MessageProducer producer = session.createProducer(session.createQueue("jms-rpc"));
            TemporaryQueue queue = session.createTemporaryQueue();
            TemporaryTopic topic = session.createTemporaryTopic();
            for (Destination replyTo : List.of(queue, topic)) {
                MessageConsumer consumer = session.createConsumer(replyTo);
                for (int number = 0; number < 5; number++) {
                    Message request = session.createTextMessage("call " + number);
                    request.setJMSReplyTo(replyTo);
                    producer.send(request);
                    Message answer = consumer.receive(WAIT_MS);
                    expect("CALL " + number, textOf(answer));
                    expect(request.getJMSMessageID(), answer.getJMSCorrelationID());
                }
                consumer.close();
            }
            queue.delete();
            topic.delete();
        }
    }

    private static void browsers() throws Exception {
        try (Connection here = connect(0, null); Connection there = connect(1, null)) {
            Session session = here.createSession();
            Queue queue = session.createQueue("jms-browsed");
            MessageProducer producer = session.createProducer(queue);
            for (int number = 0; number < 250; number++) {
                Message message = session.createTextMessage("m" + number);
                message.setIntProperty("number", number);
                producer.send(message);
            }
            Session other = there.createSession();
            for (int round = 0; round < 2; round++) {
                QueueBrowser browser = other.createBrowser(queue);
                expect(250, Collections.list(browser.getEnumeration()).size());
                browser.close();
            }
            QueueBrowser selecting = other.createBrowser(queue, "number >= 240");
            expect(10, Collections.list(selecting.getEnumeration()).size());
            selecting.close();
            expect(250, texts(session.createConsumer(queue), 250).size());
        }
    }

    private static void selectors() throws Exception {
        try (Connection here = connect(0, null); Connection there = connect(1, null)) {
            Session session = here.createSession();
            Queue queue = session.createQueue("jms-selected");
            MessageProducer producer = session.createProducer(queue);
            String[] colours = {"red", "blue", null};
            for (int number = 0; number < 6; number++) {
                Message message = session.createTextMessage("m" + number);
                if (colours[number % 3] != null) message.setStringProperty("colour", colours[number % 3]);
                message.setIntProperty("size", number);
                message.setStringProperty("text", String.valueOf(number));
                message.setJMSType(number < 3 ? "small" : "large");
                message.setJMSCorrelationID("c" + number);
                producer.send(message, DeliveryMode.PERSISTENT, number, 0);
            }
            // What is unknown is neither true nor false.
            Map<String, String> wanted = new TreeMap<>(Map.of(
                    "colour = 'red' AND size BETWEEN 0 AND 2", "[m0]",
                    "NOT (colour = 'red') AND size < 3", "[m1]",
                    "colour IS NULL AND JMSType = 'small'", "[m2]",
                    "size * 2 = 6 AND text = '3'", "[m3]",
                    "JMSCorrelationID LIKE 'c_' AND JMSPriority = 4 AND JMSDeliveryMode = 'PERSISTENT'", "[m4]",
                    "text = 5 OR size IN ('5')", "[]",
                    "colour IN ('grey', 'green')", "[]"));
            Session other = there.createSession();
            for (Map.Entry<String, String> each : wanted.entrySet()) {
                MessageConsumer consumer = other.createConsumer(queue, each.getKey());
                List<String> texts = texts(consumer, each.getValue().equals("[]") ? 0 : 1);
                consumer.close();
                if (!each.getValue().equals(texts.toString())) throw new AssertionError(each.getKey() + ": " + texts);
            }
            expect("[m5]", texts(other.createConsumer(queue), 1));
            try {
                other.createConsumer(queue, "size = = 3");
                throw new AssertionError("a broken selector was taken");
            } catch (InvalidSelectorException expected) {
                // As it must be.
            }
        }
    }

    /** Messages of a group go to one consumer while it is there, in order. */
    private static void messageGroups() throws Exception {
        try (Connection here = connect(0, null); Connection there = connect(1, null)) {
            Session session = here.createSession();
            Queue queue = session.createQueue("jms-groups");
            Map<String, Set<String>> takers = new TreeMap<>();
            Map<String, List<String>> sequences = new TreeMap<>();
            int[] count = {0};
            List<MessageConsumer> consumers = new ArrayList<>();
            for (int number = 0; number < 4; number++) {
                String name = "c" + number;
                Session own = (number % 2 == 0 ? here : there).createSession();
                MessageConsumer consumer = own.createConsumer(queue);
                consumer.setMessageListener(message -> {
                    synchronized (count) {
                        try {
                            String group = message.getStringProperty("JMSXGroupID");
                            takers.computeIfAbsent(group, any -> new TreeSet<>()).add(name);
                            sequences.computeIfAbsent(group, any -> new ArrayList<>()).add(textOf(message) + "/" + message.getIntProperty("JMSXGroupSeq"));
                            count[0]++;
                        } catch (JMSException error) {
                            error.printStackTrace();
                        }
                    }
                });
                consumers.add(consumer);
            }
            MessageProducer producer = session.createProducer(queue);
            for (int round = 0; round < 2; round++) {
                for (int number = 1; number <= 120; number++) {
                    Message message = session.createTextMessage("m" + number);
                    message.setStringProperty("JMSXGroupID", "g" + number % 6);
                    message.setIntProperty("JMSXGroupSeq", number);
                    producer.send(message);
                }
                long end = System.currentTimeMillis() + WAIT_MS;
                while (count[0] < 120 && System.currentTimeMillis() < end) Thread.sleep(20);
                synchronized (count) {
                    expect(120, count[0]);
                    Set<String> busy = new TreeSet<>();
                    for (Map.Entry<String, Set<String>> each : takers.entrySet()) {
                        expect(1, each.getValue().size());
                        busy.addAll(each.getValue());
                    }
                    if (round == 0 && busy.size() < 2) throw new AssertionError("one consumer has all groups");
                    for (Map.Entry<String, List<String>> each : sequences.entrySet()) {
                        List<String> wanted = new ArrayList<>();
                        for (int number = 1; number <= 120; number++) {
                            if (each.getKey().equals("g" + number % 6)) wanted.add("m" + number + "/" + number);
                        }
                        expect(wanted, each.getValue());
                    }
                    takers.clear();
                    sequences.clear();
                    count[0] = 0;
                }
                // Others take over what one has had.
                consumers.get(round).close();
            }
        }
    }

    private static void prioritiesExpiryAndDelay() throws Exception {
        try (Connection here = connect(0, null)) {
            Session session = here.createSession();
            Queue queue = session.createQueue("jms-headers");
            MessageProducer producer = session.createProducer(queue);
            for (int priority : new int[] {1, 9, 4, 5}) {
                producer.send(session.createTextMessage("p" + priority), DeliveryMode.PERSISTENT, priority, 0);
            }
            producer.send(session.createTextMessage("expired"), DeliveryMode.PERSISTENT, 9, 200);
            Thread.sleep(500);
            MessageConsumer consumer = session.createConsumer(queue);
            expect("[p9, p5, p4, p1]", texts(consumer, 4));
            producer.setDeliveryDelay(1_500);
            long sentAt = System.currentTimeMillis();
            producer.send(session.createTextMessage("later"));
            Message later = consumer.receive(WAIT_MS);
            expect("later", textOf(later));
            long waited = System.currentTimeMillis() - sentAt;
            if (waited < 1_450) throw new AssertionError("it came after " + waited + " ms");
            expect(1_500L, later.getJMSDeliveryTime() - later.getJMSTimestamp());
        }
    }

    private static void acknowledgeModes() throws Exception {
        try (Connection here = connect(0, null)) {
            Session session = here.createSession();
            Queue queue = session.createQueue("jms-acknowledged");
            MessageProducer producer = session.createProducer(queue);
            for (int number = 0; number < 4; number++) producer.send(session.createTextMessage("m" + number));
            try (Connection there = connect(1, null)) {
                Session client = there.createSession(Session.CLIENT_ACKNOWLEDGE);
                MessageConsumer consumer = client.createConsumer(queue);
                consumer.receive(WAIT_MS).acknowledge();
                expect("m1", textOf(consumer.receive(WAIT_MS)));
                client.recover();
                Message again = consumer.receive(WAIT_MS);
                expect("m1 true 2", textOf(again) + " " + again.getJMSRedelivered() + " " + again.getIntProperty("JMSXDeliveryCount"));
                again.acknowledge();
            }
            Session lazy = here.createSession(Session.DUPS_OK_ACKNOWLEDGE);
            MessageConsumer consumer = lazy.createConsumer(queue);
            expect("[m2, m3]", texts(consumer, 2));
            consumer.close();
        }
    }

    /** Sends in a transaction wait for no answer, so only the commit can tell the program. */
    private static void refusedInTransaction() throws Exception {
        try (Connection connection = connect(0, null)) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            Queue queue = session.createQueue("all-or-nothing");
            MessageProducer producer = session.createProducer(null);
            producer.send(queue, session.createTextMessage("half"));
            producer.send(session.createQueue("/exchanges/missing/k"), session.createTextMessage("refused"));
            try {
                session.commit();
                throw new AssertionError("half of a transaction was committed");
            } catch (jakarta.jms.TransactionRolledBackException expected) {
                producer.send(queue, session.createTextMessage("next"));
                session.commit();
            }
            expect("next", textOf(session.createConsumer(queue).receive(WAIT_MS)));
        }
    }

    private static void transactions() throws Exception {
        refusedInTransaction();
        try (Connection here = connect(0, null); Connection there = connect(1, null)) {
            Session session = here.createSession(Session.SESSION_TRANSACTED);
            Session plain = there.createSession();
            List<Queue> queues = new ArrayList<>();
            for (int number = 0; number < 4; number++) queues.add(session.createQueue("jms-tx-" + number));
            MessageProducer producer = session.createProducer(null);
            List<MessageConsumer> consumers = new ArrayList<>();
            for (Queue queue : queues) consumers.add(plain.createConsumer(queue));
            for (Queue queue : queues) producer.send(queue, session.createTextMessage("rolled back"));
            session.rollback();
            for (Queue queue : queues) producer.send(queue, session.createTextMessage("committed"));
            expect(null, consumers.get(0).receive(SHORT_MS));
            session.commit();
            for (MessageConsumer consumer : consumers) expect("[committed]", texts(consumer, 1));
            for (MessageConsumer consumer : consumers) consumer.close();

            // A message goes from one queue to another, at the second attempt.
            plain.createProducer(queues.get(0)).send(plain.createTextMessage("moved"));
            MessageConsumer from = session.createConsumer(queues.get(0));
            MessageConsumer to = plain.createConsumer(queues.get(1));
            Message first = from.receive(WAIT_MS);
            producer.send(queues.get(1), first);
            session.rollback();
            expect(null, to.receive(SHORT_MS));
            Message second = from.receive(WAIT_MS);
            expect("moved true 2", textOf(second) + " " + second.getJMSRedelivered() + " " + second.getIntProperty("JMSXDeliveryCount"));
            producer.send(queues.get(1), second);
            session.commit();
            expect("[moved]", texts(to, 1));
            expect(null, from.receive(SHORT_MS));
        }
    }

    private static void clientIds() throws Exception {
        try (Connection first = connect(0, "jms-once")) {
            first.createSession();
            try (Connection second = connect(0, "jms-once")) {
                throw new AssertionError("two clients have one id");
            } catch (InvalidClientIDException expected) {
                // As it must be.
            }
        }
        connect(1, "jms-once").close();
    }

    private static void simplifiedApi() throws Exception {
        try (JMSContext context = new JmsConnectionFactory(uri(0)).createContext()) {
            Queue queue = context.createQueue("jms-simple");
            context.createProducer().setProperty("a", 1).setPriority(7).send(queue, "hello");
            Message message = context.createConsumer(queue).receive(WAIT_MS);
            expect("hello 1 7", message.getBody(String.class) + " " + message.getIntProperty("a") + " " + message.getJMSPriority());
        }
    }

    /** Listeners in transactions: one that fails gets its message again, and the others go on. */
    private static void springListenerContainer() throws Exception {
        JmsConnectionFactory factory = new JmsConnectionFactory(uri(0));
        Set<String> seen = new ConcurrentSkipListSet<>();
        Set<String> failed = new ConcurrentSkipListSet<>();
        DefaultMessageListenerContainer container = new DefaultMessageListenerContainer();
        container.setConnectionFactory(factory);
        container.setDestinationName("jms-spring");
        container.setSessionTransacted(true);
        container.setConcurrentConsumers(3);
        container.setMessageListener((MessageListener) message -> {
            try {
                String text = textOf(message);
                if (text.endsWith("0") && failed.add(text)) throw new IllegalStateException("on purpose");
                seen.add(text + " " + message.getJMSRedelivered());
            } catch (JMSException error) {
                throw new IllegalStateException(error);
            }
        });
        container.afterPropertiesSet();
        container.start();
        JmsTemplate template = new JmsTemplate(new JmsConnectionFactory(uri(1)));
        Set<String> wanted = new TreeSet<>();
        for (int number = 0; number < 30; number++) {
            template.convertAndSend("jms-spring", "m" + number);
            wanted.add("m" + number + " " + (number % 10 == 0));
        }
        long end = System.currentTimeMillis() + WAIT_MS;
        while (seen.size() < wanted.size() && System.currentTimeMillis() < end) Thread.sleep(20);
        container.shutdown();
        expect(wanted, seen);
    }

    /** The same texts in several queues, each set by one transaction, until `done`. */
    private static Thread batches(String failover, int index, boolean[] done, Set<String> committed) {
        Thread thread = new Thread(() -> {
            try (Connection connection = new JmsConnectionFactory(failover).createConnection()) {
                Session session = connection.createSession(Session.SESSION_TRANSACTED);
                MessageProducer producer = session.createProducer(null);
                for (int batch = 0; !done[0]; batch++) {
                    String text = index + "-" + batch;
                    try {
                        for (int queue = 0; queue < 3; queue++) {
                            producer.send(session.createQueue("jms-batches-" + queue), session.createTextMessage(text));
                        }
                        session.commit();
                        committed.add(text);
                    } catch (JMSException unknown) {
                        // It is in all of them, or in none.
                    }
                    Thread.sleep(50);
                }
            } catch (Exception error) {
                System.out.println("a transacted producer ended: " + error);
            }
        });
        thread.start();
        return thread;
    }

    private static void checkBatches(Set<String> committed) throws Exception {
        try (Connection connection = connect(0, null)) {
            Session session = connection.createSession();
            List<Set<String>> found = new ArrayList<>();
            List<MessageConsumer> consumers = new ArrayList<>();
            for (int number = 0; number < 3; number++) {
                Queue queue = session.createQueue("jms-batches-" + number);
                session.createProducer(queue).send(session.createTextMessage("end"));
                consumers.add(session.createConsumer(queue));
                found.add(new TreeSet<>());
            }
            // A transaction that the kill has interrupted may be completed behind the end.
            for (long end = System.currentTimeMillis() + WAIT_MS; System.currentTimeMillis() < end; ) {
                for (int at = 0; at < 3; at++) {
                    for (Message next; (next = consumers.get(at).receive(SHORT_MS)) != null; ) found.get(at).add(textOf(next));
                }
                Set<String> first = found.get(0);
                if (first.contains("end") && first.containsAll(committed) && found.stream().allMatch(first::equals)) break;
            }
            for (Set<String> texts : found) {
                for (Set<String> others : found) {
                    Set<String> missing = new TreeSet<>(others);
                    missing.removeAll(texts);
                    expect("[]", missing);
                }
            }
            Set<String> lost = new TreeSet<>(committed);
            lost.removeAll(found.get(0));
            expect("[]", lost);
        }
    }

    /** Work at every broker by a failover URI, while one is killed: nothing is lost, and transactions are whole. */
    private static void brokerKilled() throws Exception {
        StringBuilder all = new StringBuilder("failover:(");
        for (int broker = 0; broker < PORTS.size(); broker++) all.append(broker == 0 ? "" : ",").append("amqp://127.0.0.1:").append(PORTS.get(broker));
        String failover = all + ")?failover.maxReconnectAttempts=200&failover.reconnectDelay=50&failover.maxReconnectDelay=500&failover.randomize=true";
        // Each producer sends at least so many: in all, and after the kill.
        int each = 300;
        int eachAfterKill = 100;
        AtomicBoolean killed = new AtomicBoolean();
        AtomicInteger finished = new AtomicInteger();
        Set<Integer> sent = new ConcurrentSkipListSet<>();
        Set<Integer> seen = new ConcurrentSkipListSet<>();
        List<Thread> producers = new ArrayList<>();
        boolean[] done = {false};
        for (int index = 0; index < 3; index++) {
            int first = index;
            Thread thread = new Thread(() -> {
                try (Connection connection = new JmsConnectionFactory(failover).createConnection()) {
                    connection.start();
                    Session session = connection.createSession();
                    MessageProducer producer = session.createProducer(session.createQueue("jms-killed"));
                    for (int count = 0, afterKill = 0; count < each || afterKill < eachAfterKill; count++) {
                        if (killed.get()) afterKill++;
                        int number = first + 3 * count;
                        producer.send(session.createTextMessage(String.valueOf(number)));
                        sent.add(number);
                        // The kill may be minutes away, and other programs need the processors until then.
                        Thread.sleep(count < each || killed.get() ? 10 : 100);
                    }
                    finished.incrementAndGet();
                } catch (Exception error) {
                    System.out.println("a producer ended: " + error);
                }
            });
            producers.add(thread);
            Thread taker = new Thread(() -> {
                try (Connection connection = new JmsConnectionFactory(failover).createConnection()) {
                    connection.start();
                    Session session = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
                    MessageConsumer consumer = session.createConsumer(session.createQueue("jms-killed"));
                    while (!done[0]) {
                        Message message = consumer.receive(200);
                        if (message == null) continue;
                        seen.add(Integer.valueOf(textOf(message)));
                        message.acknowledge();
                    }
                } catch (Exception error) {
                    System.out.println("a consumer ended: " + error);
                }
            });
            taker.setDaemon(true);
            thread.start();
            taker.start();
        }
        Set<String> committed = new ConcurrentSkipListSet<>();
        boolean[] enough = {false};
        List<Thread> transacted = new ArrayList<>();
        for (int index = 0; index < 3; index++) transacted.add(batches(failover, index, enough, committed));
        while (sent.size() < 150 || committed.size() < 30) Thread.sleep(20);
        System.out.println("await-kill");
        System.in.read();
        killed.set(true);
        int commitsWanted = committed.size() + 30;
        for (Thread thread : producers) thread.join(WAIT_MS);
        long end = System.currentTimeMillis() + WAIT_MS;
        while ((!seen.containsAll(sent) || committed.size() < commitsWanted) && System.currentTimeMillis() < end) Thread.sleep(50);
        done[0] = true;
        enough[0] = true;
        for (Thread thread : transacted) thread.join(WAIT_MS);
        expect("3 producers have finished", finished + " producers have finished");
        expect(commitsWanted + " commits", Math.min(committed.size(), commitsWanted) + " commits");
        Set<Integer> lost = new TreeSet<>(sent);
        lost.removeAll(seen);
        expect("[]", lost);
        checkBatches(committed);
    }

    public static void main(String[] args) {
        Collections.addAll(PORTS, args[0].split(","));
        Map<String, Scenario> scenarios = Map.ofEntries(
                Map.entry("queues", JmsScenarios::queues),
                Map.entry("message types", JmsScenarios::messageTypes),
                Map.entry("topics", JmsScenarios::topics),
                Map.entry("durable subscriptions", JmsScenarios::durableSubscriptions),
                Map.entry("shared subscriptions", JmsScenarios::sharedSubscriptions),
                Map.entry("temporary destinations", JmsScenarios::temporaryDestinations),
                Map.entry("browsers", JmsScenarios::browsers),
                Map.entry("selectors", JmsScenarios::selectors),
                Map.entry("message groups", JmsScenarios::messageGroups),
                Map.entry("priorities, expiry and delay", JmsScenarios::prioritiesExpiryAndDelay),
                Map.entry("acknowledge modes", JmsScenarios::acknowledgeModes),
                Map.entry("transactions", JmsScenarios::transactions),
                Map.entry("client ids", JmsScenarios::clientIds),
                Map.entry("simplified API", JmsScenarios::simplifiedApi),
                Map.entry("Spring listener container", JmsScenarios::springListenerContainer),
                Map.entry("broker killed", JmsScenarios::brokerKilled));
        List<String> wanted = new ArrayList<>(List.of(args).subList(1, args.length));
        // The others want every broker.
        wanted.sort((one, other) -> Boolean.compare(one.equals("broker killed"), other.equals("broker killed")));
        for (String name : wanted) {
            try {
                scenarios.get(name).run();
                System.out.println("ok " + name);
            } catch (Throwable error) {
                System.out.println("not ok " + name + ": " + String.valueOf(error).replace('\n', ' '));
            }
        }
        System.exit(0);
    }
}
