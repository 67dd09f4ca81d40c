// Apache RocketMQ's client for Java over Remoting, against brokers that are told as `host:port;host:port`: their name
// servers. What follows are the scenarios to be run. See ../suite.ts for what is printed.

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

public class RocketMqScenarios {
  interface Scenario {
    void run() throws Exception;
  }

  static String nameServers;
  /** Runs beside each other have topics and groups of their own. */
  static final String RUN = Long.toString(System.currentTimeMillis(), 36) + ProcessHandle.current().pid();
  static final AtomicInteger clients = new AtomicInteger();
  /** Many programs may run on this machine. */
  static final int PATIENCE_MS = 20_000;
  static final int WAIT_S = 120;
  /** The other scenarios send nothing again, so the kill waits for their end. */
  static CountDownLatch others;

  public static void main(String[] args) throws Exception {
    nameServers = args[0];
    others = new CountDownLatch((int) Arrays.stream(args).skip(1).filter(name -> !name.startsWith("nothing")).count());
    Map<String, Scenario> scenarios = new HashMap<>();
    scenarios.put("nothing acknowledged is lost", RocketMqScenarios::survive);
    scenarios.put("sends of every form", RocketMqScenarios::sends);
    scenarios.put("tags and SQL92", RocketMqScenarios::filters);
    scenarios.put("retries and dead letters", RocketMqScenarios::retries);
    scenarios.put("delays", RocketMqScenarios::delays);
    scenarios.put("in order", RocketMqScenarios::inOrder);
    scenarios.put("broadcasting", RocketMqScenarios::broadcasting);
    scenarios.put("pull and offsets", RocketMqScenarios::pull);
    scenarios.put("transactions", RocketMqScenarios::transactions);
    scenarios.put("request and reply", RocketMqScenarios::reply);
    scenarios.put("queues by the broker", RocketMqScenarios::pop);
    List<Thread> running = new ArrayList<>();
    // Each has several clients, and each client tens of threads.
    Semaphore few = new Semaphore(3, true);
    for (String name : Arrays.copyOfRange(args, 1, args.length)) {
      // The one that waits for the fault would keep the others waiting.
      boolean isPatient = name.startsWith("nothing");
      if (!isPatient) few.acquire();
      Thread thread =
          new Thread(
              () -> {
                try {
                  scenarios.get(name).run();
                  System.out.println("ok " + name);
                } catch (Throwable error) {
                  System.out.println("not ok " + name + ": " + told(error));
                }
                if (isPatient) return;
                others.countDown();
                few.release();
              });
      thread.start();
      running.add(thread);
    }
    for (Thread thread : running) thread.join();
    System.exit(0);
  }

  static String told(Throwable error) {
    StackTraceElement[] trace = error.getStackTrace();
    String where = trace.length > 0 ? " at " + trace[trace.length - 1].toString() : "";
    for (StackTraceElement each : trace) {
      if (each.getClassName().startsWith("RocketMqScenarios") && !each.getMethodName().equals("check")) {
        where = " at line " + each.getLineNumber();
        break;
      }
    }
    return String.valueOf(error).replace('\n', ' ') + where;
  }

  static void check(boolean isRight, String what) {
    if (!isRight) throw new AssertionError(what);
  }

  static void await(String what, BooleanSupplier isSo) throws Exception {
    long until = System.nanoTime() + TimeUnit.SECONDS.toNanos(WAIT_S);
    while (!isSo.getAsBoolean()) {
      if (System.nanoTime() > until) throw new AssertionError("not within " + WAIT_S + " s: " + what);
      Thread.sleep(20);
    }
  }

  static DefaultMQProducer producer() throws Exception {
    DefaultMQProducer producer = new DefaultMQProducer("producers-" + RUN);
    producer.setNamesrvAddr(nameServers);
    producer.setInstanceName("producer-" + RUN + "-" + clients.incrementAndGet());
    producer.setSendMsgTimeout(PATIENCE_MS);
    producer.setMqClientApiTimeout(PATIENCE_MS);
    producer.start();
    return producer;
  }

  static DefaultMQPushConsumer consumer(String group) {
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group + "-" + RUN);
    consumer.setNamesrvAddr(nameServers);
    consumer.setInstanceName("consumer-" + RUN + "-" + clients.incrementAndGet());
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.setPollNameServerInterval(5_000);
    consumer.setMqClientApiTimeout(PATIENCE_MS);
    return consumer;
  }

  static Message message(String topic, String tag, String body) {
    return new Message(topic, tag, "key-" + body, body.getBytes(StandardCharsets.UTF_8));
  }

  static String textOf(MessageExt message) {
    return new String(message.getBody(), StandardCharsets.UTF_8);
  }

  static MessageListenerConcurrently into(Set<String> seen) {
    return (messages, context) -> {
      for (MessageExt message : messages) seen.add(textOf(message));
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    };
  }

  /** Producers and consumers go on while a broker is killed. */
  static void survive() throws Exception {
    String topic = "survive-" + RUN;
    Set<String> seen = ConcurrentHashMap.newKeySet();
    Set<String> acknowledged = ConcurrentHashMap.newKeySet();
    AtomicInteger failed = new AtomicInteger();
    AtomicInteger inARow = new AtomicInteger();
    AtomicInteger pauseMs = new AtomicInteger(2);
    AtomicBoolean isOver = new AtomicBoolean();
    DefaultMQProducer producer = producer();
    check(producer.send(message(topic, "T", "first")).getSendStatus() == SendStatus.SEND_OK, "first");
    List<DefaultMQPushConsumer> consumers = new ArrayList<>();
    for (int i = 0; i < 2; i++) {
      DefaultMQPushConsumer consumer = consumer("survivors");
      consumer.subscribe(topic, "*");
      consumer.registerMessageListener(into(seen));
      consumer.start();
      consumers.add(consumer);
    }
    List<Thread> senders = new ArrayList<>();
    for (int i = 0; i < 4; i++) {
      String name = "sender-" + i + "-";
      Thread sender =
          new Thread(
              () -> {
                for (int n = 0; !isOver.get(); n++) {
                  try {
                    SendResult result = producer.send(message(topic, "T", name + n));
                    if (result.getSendStatus() == SendStatus.SEND_OK) acknowledged.add(name + n);
                    inARow.incrementAndGet();
                    Thread.sleep(pauseMs.get());
                  } catch (Exception error) {
                    inARow.set(0);
                    failed.incrementAndGet();
                  }
                }
              });
      sender.start();
      senders.add(sender);
    }
    await("messages before the fault", () -> seen.size() > 500);
    pauseMs.set(100);
    others.await();
    System.out.println("await-kill");
    new Scanner(System.in).nextLine();
    pauseMs.set(2);
    // The failover may cost sends, the more the longer it takes. After it the dead broker must cost none.
    inARow.set(0);
    await("sends after the fault, with no failure between them", () -> inARow.get() > 1_000);
    isOver.set(true);
    for (Thread sender : senders) sender.join();
    await("everything acknowledged", () -> seen.containsAll(acknowledged));
    System.out.println(acknowledged.size() + " acknowledged, " + failed + " sends failed");
    producer.shutdown();
    for (DefaultMQPushConsumer consumer : consumers) consumer.shutdown();
  }

  static void sends() throws Exception {
    String topic = "sends-" + RUN;
    DefaultMQProducer producer = producer();
    Set<String> wanted = new HashSet<>();
    SendResult first = producer.send(message(topic, "T", "sync"));
    check(first.getSendStatus() == SendStatus.SEND_OK, "status");
    check(first.getOffsetMsgId().length() == 32, "id by the broker: " + first);
    wanted.add("sync");
    CountDownLatch told = new CountDownLatch(10);
    for (int i = 0; i < 10; i++) {
      wanted.add("async-" + i);
      producer.send(
          message(topic, "T", "async-" + i),
          new SendCallback() {
            public void onSuccess(SendResult result) {
              told.countDown();
            }

            public void onException(Throwable error) {
              System.out.println("async: " + error);
            }
          });
    }
    check(told.await(WAIT_S, TimeUnit.SECONDS), "callbacks");
    producer.sendOneway(message(topic, "T", "one-way"));
    wanted.add("one-way");
    List<Message> batch = new ArrayList<>();
    for (int i = 0; i < 5; i++) {
      batch.add(message(topic, "T", "batch-" + i));
      wanted.add("batch-" + i);
    }
    check(producer.send(batch).getMsgId().split(",").length == 5, "ids of a batch");
    // Larger bodies are compressed by the client.
    char[] large = new char[100_000];
    Arrays.fill(large, 'x');
    Message with = message(topic, "T", new String(large));
    with.setKeys("large");
    with.putUserProperty("colour", "blue");
    with.setFlag(7);
    producer.send(with);
    wanted.add(new String(large));
    List<String> codecs = Arrays.asList("LZ4", "ZSTD");
    for (String codec : codecs) {
      System.setProperty("rocketmq.message.compressType", codec);
      DefaultMQProducer compressing = producer();
      System.clearProperty("rocketmq.message.compressType");
      compressing.send(new Message(topic, (codec + new String(large)).getBytes()));
      compressing.shutdown();
      wanted.add(codec + new String(large));
    }
    Set<String> seen = ConcurrentHashMap.newKeySet();
    Map<String, MessageExt> messages = new ConcurrentHashMap<>();
    DefaultMQPushConsumer consumer = consumer("senders");
    consumer.subscribe(topic, "*");
    consumer.registerMessageListener(
        (MessageListenerConcurrently)
            (list, context) -> {
              for (MessageExt each : list) messages.put(textOf(each), each);
              seen.addAll(messages.keySet());
              return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
    consumer.start();
    await("all forms", () -> seen.containsAll(wanted));
    MessageExt sync = messages.get("sync");
    check(sync.getMsgId().equals(first.getMsgId()), "the id that the producer was told");
    check("T".equals(sync.getTags()) && "key-sync".equals(sync.getKeys()), "tag and key");
    check(sync.getBornTimestamp() > 0 && sync.getStoreTimestamp() >= sync.getBornTimestamp(), "times");
    for (String codec : codecs) {
      check(messages.get(codec + new String(large)).getStoreSize() > large.length, codec + " is undone for other protocols");
    }
    MessageExt back = messages.get(new String(large));
    check("blue".equals(back.getUserProperty("colour")) && back.getFlag() == 7, "property and flag");
    producer.shutdown();
    consumer.shutdown();
  }

  static void filters() throws Exception {
    String topic = "filters-" + RUN;
    DefaultMQProducer producer = producer();
    for (int i = 0; i < 30; i++) {
      Message message = message(topic, "tag-" + i % 3, "filtered-" + i);
      message.putUserProperty("number", String.valueOf(i));
      producer.send(message);
    }
    Set<String> byTag = ConcurrentHashMap.newKeySet();
    DefaultMQPushConsumer tags = consumer("tags");
    tags.subscribe(topic, "tag-0 || tag-2");
    tags.registerMessageListener(into(byTag));
    tags.start();
    Set<String> bySql = ConcurrentHashMap.newKeySet();
    DefaultMQPushConsumer sql = consumer("sql");
    sql.subscribe(topic, MessageSelector.bySql("number >= 10 AND TAGS = 'tag-1'"));
    sql.registerMessageListener(into(bySql));
    sql.start();
    await("20 by tags", () -> byTag.size() == 20);
    await("7 by SQL", () -> bySql.size() == 7);
    Thread.sleep(500);
    check(byTag.size() == 20 && bySql.size() == 7, "no others: " + byTag.size() + ", " + bySql.size());
    DefaultMQPushConsumer wrong = consumer("wrong");
    wrong.subscribe(topic, MessageSelector.bySql("number >"));
    wrong.registerMessageListener(into(bySql));
    try {
      wrong.start();
      check(false, "a wrong filter was taken");
    } catch (Exception expected) {
      wrong.shutdown();
    }
    producer.shutdown();
    tags.shutdown();
    sql.shutdown();
  }

  static void retries() throws Exception {
    String topic = "retries-" + RUN;
    DefaultMQProducer producer = producer();
    SendResult sent = producer.send(message(topic, "T", "never"));
    List<Integer> tries = new CopyOnWriteArrayList<>();
    List<String> topics = new CopyOnWriteArrayList<>();
    List<String> ids = new CopyOnWriteArrayList<>();
    DefaultMQPushConsumer consumer = consumer("retriers");
    consumer.setMaxReconsumeTimes(2);
    consumer.subscribe(topic, "*");
    consumer.registerMessageListener(
        (MessageListenerConcurrently)
            (messages, context) -> {
              for (MessageExt each : messages) {
                tries.add(each.getReconsumeTimes());
                topics.add(each.getTopic());
                ids.add(each.getMsgId());
              }
              context.setDelayLevelWhenNextConsume(1);
              return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            });
    consumer.start();
    await("three tries", () -> tries.contains(2));
    check(new HashSet<>(topics).equals(Collections.singleton(topic)), "topics " + topics);
    check(new HashSet<>(ids).equals(Collections.singleton(sent.getMsgId())), "ids " + ids);
    Set<String> dead = ConcurrentHashMap.newKeySet();
    DefaultMQPushConsumer letters = consumer("letters");
    letters.subscribe("%DLQ%retriers-" + RUN, "*");
    letters.registerMessageListener(into(dead));
    letters.start();
    await("the dead letter", () -> dead.contains("never"));
    // A try comes again when the client has waited in vain for the answer to its return.
    check(new ArrayList<>(new LinkedHashSet<>(tries)).equals(Arrays.asList(0, 1, 2)), "tries " + tries);
    producer.shutdown();
    consumer.shutdown();
    letters.shutdown();
  }

  static void delays() throws Exception {
    String topic = "delays-" + RUN;
    DefaultMQProducer producer = producer();
    Map<String, Long> arrivals = new ConcurrentHashMap<>();
    producer.send(message(topic, "T", "now"));
    DefaultMQPushConsumer consumer = consumer("delayed");
    consumer.subscribe(topic, "*");
    consumer.registerMessageListener(
        (MessageListenerConcurrently)
            (messages, context) -> {
              for (MessageExt each : messages) arrivals.put(textOf(each), System.currentTimeMillis());
              return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
    consumer.start();
    await("the first one", () -> arrivals.containsKey("now"));
    // Older clients have no method for it.
    java.lang.reflect.Method put =
        Message.class.getDeclaredMethod("putProperty", String.class, String.class);
    put.setAccessible(true);
    // No round may be early. A busy machine makes some late, and a wrong delay all of them.
    boolean wasPrompt = false;
    for (int round = 1; !wasPrompt; round++) {
      String byLevel = "level-" + round;
      String byTime = "exact-" + round;
      long begun = System.currentTimeMillis();
      Message level = message(topic, "T", byLevel);
      level.setDelayTimeLevel(2);
      producer.send(level);
      Message exact = message(topic, "T", byTime);
      exact.putUserProperty("colour", "blue");
      put.invoke(exact, "TIMER_DELIVER_MS", String.valueOf(begun + 2_500));
      producer.send(exact);
      await("both", () -> arrivals.containsKey(byLevel) && arrivals.containsKey(byTime));
      long levelMs = arrivals.get(byLevel) - begun;
      long exactMs = arrivals.get(byTime) - begun;
      String times = "level 2 after " + levelMs + ", 2.5 s after " + exactMs;
      check(levelMs >= 4_990 && exactMs >= 2_490, times);
      wasPrompt = levelMs < 7_000 && exactMs < 4_500;
      check(wasPrompt || round < 10, times);
    }
    producer.shutdown();
    consumer.shutdown();
  }

  static void inOrder() throws Exception {
    String topic = "order-" + RUN;
    DefaultMQProducer producer = producer();
    int keys = 5;
    int each = 40;
    for (int n = 0; n < each; n++) {
      for (int key = 0; key < keys; key++) {
        producer.send(
            message(topic, "T", key + ":" + n),
            (queues, message, by) -> queues.get((Integer) by % queues.size()),
            key);
      }
    }
    Map<String, List<Integer>> seen = new ConcurrentHashMap<>();
    Set<String> distinct = ConcurrentHashMap.newKeySet();
    AtomicBoolean hasFailed = new AtomicBoolean();
    List<DefaultMQPushConsumer> consumers = new ArrayList<>();
    for (int i = 0; i < 2; i++) {
      DefaultMQPushConsumer consumer = consumer("orderly");
      consumer.subscribe(topic, "*");
      consumer.registerMessageListener(
          (MessageListenerOrderly)
              (messages, context) -> {
                // Once: the queue waits, and goes on with the same message.
                if (hasFailed.compareAndSet(false, true)) {
                  return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
                }
                for (MessageExt message : messages) {
                  String[] parts = textOf(message).split(":");
                  seen.computeIfAbsent(parts[0], key -> new CopyOnWriteArrayList<>())
                      .add(Integer.parseInt(parts[1]));
                  distinct.add(textOf(message));
                }
                return ConsumeOrderlyStatus.SUCCESS;
              });
      consumer.start();
      consumers.add(consumer);
    }
    await("all in order", () -> distinct.size() == keys * each);
    for (List<Integer> numbers : seen.values()) {
      int next = 0;
      // What comes again after a rebalance is no gap.
      for (int number : numbers) {
        check(number <= next, "gap before " + number + " in " + numbers);
        next = Math.max(next, number + 1);
      }
      check(next == each, "the end is missing: " + next);
    }
    producer.shutdown();
    for (DefaultMQPushConsumer consumer : consumers) consumer.shutdown();
  }

  static void broadcasting() throws Exception {
    String topic = "broadcast-" + RUN;
    DefaultMQProducer producer = producer();
    producer.send(message(topic, "T", "makes the topic"));
    List<Set<String>> all = new ArrayList<>();
    List<DefaultMQPushConsumer> consumers = new ArrayList<>();
    for (int i = 0; i < 2; i++) {
      Set<String> seen = ConcurrentHashMap.newKeySet();
      DefaultMQPushConsumer consumer = consumer("everybody");
      broadcast(consumer);
      consumer.subscribe(topic, "*");
      consumer.registerMessageListener(into(seen));
      consumer.start();
      consumers.add(consumer);
      all.add(seen);
    }
    for (Set<String> seen : all) await("the first one at each", () -> !seen.isEmpty());
    for (int i = 0; i < 20; i++) producer.send(message(topic, "T", "all-" + i));
    for (Set<String> seen : all) await("everything at each", () -> seen.size() == 21);
    producer.shutdown();
    for (DefaultMQPushConsumer consumer : consumers) consumer.shutdown();
  }

  static void transactions() throws Exception {
    String topic = "transactions-" + RUN;
    Set<String> checked = ConcurrentHashMap.newKeySet();
    TransactionMQProducer producer = new TransactionMQProducer("transacted-" + RUN);
    producer.setNamesrvAddr(nameServers);
    // The program of the other release runs beside this one, and gets the same client id.
    producer.setInstanceName("namesake");
    producer.setSendMsgTimeout(PATIENCE_MS);
    producer.setMqClientApiTimeout(PATIENCE_MS);
    // A producer can be asked only after a heartbeat, and on a slow machine the first one comes before it knows a broker.
    producer.setHeartbeatBrokerInterval(2_000);
    producer.setTransactionListener(
        new TransactionListener() {
          public LocalTransactionState executeLocalTransaction(Message message, Object what) {
            return (LocalTransactionState) what;
          }

          public LocalTransactionState checkLocalTransaction(MessageExt message) {
            checked.add(textOf(message));
            boolean isOpen = textOf(message).equals("unknown");
            return isOpen ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.UNKNOW;
          }
        });
    producer.start();
    producer.sendMessageInTransaction(
        message(topic, "T", "committed"), LocalTransactionState.COMMIT_MESSAGE);
    long begun = System.currentTimeMillis();
    producer.sendMessageInTransaction(
        message(topic, "T", "aborted"), LocalTransactionState.ROLLBACK_MESSAGE);
    // The broker asks after 6 s, and rightly so if the decision has taken that long.
    boolean wasPrompt = System.currentTimeMillis() - begun < 2_000;
    producer.sendMessageInTransaction(message(topic, "T", "unknown"), LocalTransactionState.UNKNOW);
    Set<String> seen = ConcurrentHashMap.newKeySet();
    DefaultMQPushConsumer consumer = consumer("decided");
    consumer.subscribe(topic, "*");
    consumer.registerMessageListener(into(seen));
    consumer.start();
    await("the committed one", () -> seen.contains("committed"));
    await("the one that is asked about", () -> seen.contains("unknown"));
    check(wasPrompt ? checked.equals(Collections.singleton("unknown")) : checked.contains("unknown"), "asked about " + checked);
    check(!seen.contains("aborted"), "it was rolled back");
    producer.shutdown();
    consumer.shutdown();
  }

  static void reply() throws Exception {
    String topic = "requests-" + RUN;
    DefaultMQProducer producer = producer();
    producer.send(message(topic, "T", "makes the topic"));
    DefaultMQProducer replier = producer();
    AtomicBoolean isReading = new AtomicBoolean();
    DefaultMQPushConsumer consumer = consumer("repliers");
    consumer.subscribe(topic, "*");
    consumer.registerMessageListener(
        (MessageListenerConcurrently)
            (messages, context) -> {
              for (MessageExt each : messages) {
                isReading.set(true);
                if (each.getProperty("REPLY_TO_CLIENT") == null) continue;
                try {
                  byte[] body = ("re: " + textOf(each)).getBytes(StandardCharsets.UTF_8);
                  replier.send(MessageUtil.createReplyMessage(each, body), PATIENCE_MS);
                } catch (Exception error) {
                  System.out.println("reply: " + error);
                }
              }
              return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
    consumer.start();
    await("the first message", isReading::get);
    Message answer = producer.request(message(topic, "T", "question"), WAIT_S * 1_000);
    check("re: question".equals(new String(answer.getBody(), StandardCharsets.UTF_8)), "the answer");
    producer.shutdown();
    replier.shutdown();
    consumer.shutdown();
  }

  /** Newer clients can leave it to the broker which queues they read, and have messages under a lease. */
  static void pop() throws Exception {
    String topic = "popped-" + RUN;
    DefaultMQProducer producer = producer();
    for (int i = 0; i < 20; i++) producer.send(message(topic, "T", "popped-" + i));
    Map<String, Integer> seen = new ConcurrentHashMap<>();
    List<DefaultMQPushConsumer> consumers = new ArrayList<>();
    for (int i = 0; i < 2; i++) {
      DefaultMQPushConsumer consumer = consumer("poppers");
      DefaultMQPushConsumer.class
          .getMethod("setClientRebalance", boolean.class)
          .invoke(consumer, false);
      consumer.subscribe(topic, "*");
      consumer.registerMessageListener(
          (MessageListenerConcurrently)
              (messages, context) -> {
                for (MessageExt each : messages) seen.merge(textOf(each), 1, Integer::sum);
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
              });
      consumer.start();
      consumers.add(consumer);
    }
    await("all 20", () -> seen.size() == 20);
    check(seen.values().stream().allMatch(count -> count == 1), "each once: " + seen);
    producer.shutdown();
    for (DefaultMQPushConsumer consumer : consumers) consumer.shutdown();
  }

  /** The type of the model is in another package of newer clients. */
  @SuppressWarnings({"unchecked", "rawtypes"})
  static void broadcast(DefaultMQPushConsumer consumer) throws Exception {
    for (java.lang.reflect.Method method : DefaultMQPushConsumer.class.getMethods()) {
      if (!method.getName().equals("setMessageModel")) continue;
      Class type = method.getParameterTypes()[0];
      method.invoke(consumer, Enum.valueOf(type, "BROADCASTING"));
    }
  }

  static void pull() throws Exception {
    String topic = "pull-" + RUN;
    DefaultMQProducer producer = producer();
    Map<Integer, Long> early = new HashMap<>();
    for (int i = 0; i < 20; i++) {
      SendResult sent = producer.send(message(topic, "T", "early-" + i));
      early.merge(sent.getMessageQueue().getQueueId(), sent.getQueueOffset() + 1, Math::max);
    }
    Thread.sleep(50);
    long between = System.currentTimeMillis();
    Thread.sleep(50);
    for (int i = 0; i < 20; i++) producer.send(message(topic, "T", "late-" + i));
    producer.shutdown();

    DefaultLitePullConsumer asking = puller();
    asking.start();
    Map<MessageQueue, Long> late = new HashMap<>();
    Map<MessageQueue, Long> first = new HashMap<>();
    for (MessageQueue queue : asking.fetchMessageQueues(topic)) {
      long offset = asking.offsetForTimestamp(queue, between);
      long wanted = early.getOrDefault(queue.getQueueId(), 0L);
      check(offset == wanted, queue + " has offset " + offset + " for the time, not " + wanted);
      late.put(queue, offset);
      first.put(queue, 0L);
    }
    asking.shutdown();
    for (String each : pullFrom(late, 20)) check(each.startsWith("late-"), "too early: " + each);
    pullFrom(first, 40);
  }

  static DefaultLitePullConsumer puller() {
    int number = clients.incrementAndGet();
    DefaultLitePullConsumer consumer = new DefaultLitePullConsumer("pullers-" + RUN + "-" + number);
    consumer.setNamesrvAddr(nameServers);
    consumer.setInstanceName("puller-" + RUN + "-" + number);
    consumer.setMqClientApiTimeout(PATIENCE_MS);
    consumer.setAutoCommit(false);
    return consumer;
  }

  /** The queues are paused until the seeks are done, because the client's seek races with its own pulls of that queue. */
  static Set<String> pullFrom(Map<MessageQueue, Long> offsets, int count) throws Exception {
    DefaultLitePullConsumer consumer = puller();
    consumer.assign(offsets.keySet());
    consumer.pause(offsets.keySet());
    consumer.start();
    for (MessageQueue queue : offsets.keySet()) consumer.seek(queue, offsets.get(queue));
    consumer.resume(offsets.keySet());
    Set<String> seen = new HashSet<>();
    await(
        count + " messages",
        () -> {
          for (MessageExt each : consumer.poll(200)) seen.add(textOf(each));
          return seen.size() >= count;
        });
    consumer.commitSync();
    consumer.shutdown();
    return seen;
  }
}
