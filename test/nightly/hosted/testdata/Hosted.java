import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.server.authorizer.Action;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.server.authorizer.AuthorizationResult;
import org.apache.kafka.server.policy.AlterConfigPolicy;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** Broker plugins that impose the restrictions of a profile. profiles_test.go describes the properties hosted.*. */
public class Hosted {
  private static final String CLEANUP_POLICY = "cleanup.policy";

  /** The cleanup policy with which each topic was created. An AlterConfigPolicy does not get the current configs. */
  private static final Map<String, String> cleanupPolicies = new ConcurrentHashMap<>();

  /** The rules for creating and for altering a topic. */
  public static class Rules {
    private List<String> editable;
    private Map<String, Long> minimum;
    private Map<String, Long> maximum;
    boolean fixedCleanupPolicy;

    public void configure(Map<String, ?> broker) {
      editable = list(broker, "hosted.editable");
      minimum = limits(broker, "hosted.minimum");
      maximum = limits(broker, "hosted.maximum");
      fixedCleanupPolicy = "true".equals(broker.get("hosted.fixed.cleanup.policy"));
    }

    void check(String topic, Map<String, String> configs) {
      if (Set.of("__consumer_offsets", "__transaction_state").contains(topic)) {
        return;
      }
      configs.forEach(this::checkConfig);
    }

    private void checkConfig(String key, String value) {
      if (!editable.isEmpty() && !editable.contains(key)) {
        throw new PolicyViolationException("The config " + key + " cannot be set on this service.");
      }
      if (value == null) {
        return;
      }
      if (minimum.containsKey(key) && Long.parseLong(value) < minimum.get(key)) {
        throw new PolicyViolationException("The config " + key + " must be at least " + minimum.get(key) + ".");
      }
      if (maximum.containsKey(key) && Long.parseLong(value) > maximum.get(key)) {
        throw new PolicyViolationException("The config " + key + " must be at most " + maximum.get(key) + ".");
      }
    }

    public void close() {}
  }

  public static class Create extends Rules implements CreateTopicPolicy {
    @Override
    public void validate(RequestMetadata request) {
      check(request.topic(), request.configs());
      cleanupPolicies.put(request.topic(), request.configs().getOrDefault(CLEANUP_POLICY, "delete"));
    }
  }

  public static class Alter extends Rules implements AlterConfigPolicy {
    @Override
    public void validate(RequestMetadata request) {
      String topic = request.resource().name();
      check(topic, request.configs());
      if (!fixedCleanupPolicy || !request.configs().containsKey(CLEANUP_POLICY) || creating()) {
        return;
      }
      String wanted = Objects.requireNonNullElse(request.configs().get(CLEANUP_POLICY), "delete");
      if (!wanted.equals(cleanupPolicies.get(topic))) {
        throw new PolicyViolationException("The config cleanup.policy can be set only when a topic is created.");
      }
    }

    /** A KRaft controller also calls this policy for the configs of a new topic. Only the caller shows the difference. */
    private static boolean creating() {
      return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> frame.getMethodName().equals("createTopics")));
    }
  }

  /** Denies some cluster operations to the clients of the proxy. It stores ACLs, but allows everything else. */
  public static class Access extends StandardAuthorizer {
    private List<String> denied;

    @Override
    public void configure(Map<String, ?> broker) {
      super.configure(broker);
      denied = list(broker, "hosted.denied");
    }

    @Override
    public List<AuthorizationResult> authorize(AuthorizableRequestContext context, List<Action> actions) {
      return actions.stream().map(action -> decide(context, action)).toList();
    }

    private AuthorizationResult decide(AuthorizableRequestContext context, Action action) {
      boolean restricted = context.listenerName().equals("PROXIED")
          && action.resourcePattern().resourceType() == ResourceType.CLUSTER;
      if (restricted && denied.contains(action.operation().name())) {
        return AuthorizationResult.DENIED;
      }
      return AuthorizationResult.ALLOWED;
    }

    @Override
    public AuthorizationResult authorizeByResourceType(AuthorizableRequestContext context, AclOperation operation, ResourceType type) {
      return AuthorizationResult.ALLOWED;
    }
  }

  private static List<String> list(Map<String, ?> broker, String key) {
    String value = Objects.toString(broker.get(key), "");
    return value.isEmpty() ? List.of() : List.of(value.split(","));
  }

  /** Parses a list of KEY:NUMBER pairs. */
  private static Map<String, Long> limits(Map<String, ?> broker, String key) {
    Map<String, Long> limits = new HashMap<>();
    for (String pair : list(broker, key)) {
      String[] parts = pair.split(":");
      limits.put(parts[0], Long.parseLong(parts[1]));
    }
    return limits;
  }
}
