/**
 * Types for the failure scenarios that docs/concepts/failure-scenarios.md lists.
 *
 * A topic is a file in `topics/` whose scenarios share one cluster. Each scenario starts and ends with all replicas as
 * voters, unless it sets `needsNewCluster`. Afterward, every replica must have all acknowledged writes.
 */

/** The description of a scenario, for the documentation. */
export type ScenarioDescription = {
  /** A unique name in kebab-case. */
  readonly name: string;
  readonly fault: string;
  /** The expected behavior of the cluster. */
  readonly expected: string;
  /** The command that an operator must run to recover, or null if recovery is automatic. */
  readonly manualAction: `Run "${string}"${string}` | null;
};

/** A failure scenario with its test. */
export type Scenario<Context> = ScenarioDescription & {
  /**
   * Injects the fault and returns a description of what was observed. Throws if the cluster does not behave as
   * expected.
   */
  readonly execute: (context: Context) => Promise<string>;
  /** True if the scenario leaves the cluster unusable, so that the next scenario needs a new cluster. */
  readonly needsNewCluster?: boolean;
};

/** A group of related scenarios. `name` is also the name of the group's test file. */
export type Topic = {
  readonly name: string;
  readonly title: string;
  readonly scenarios: readonly ScenarioDescription[];
};

/** The cluster on which the scenarios of a topic run. */
export type ScenarioEnvironment<Context> = {
  readonly context: Context;
  readonly start: () => Promise<unknown>;
  /** Waits until the cluster is healthy, and throws if it does not recover. */
  readonly settle: () => Promise<unknown>;
  /** Removes the cluster. After a failure, the cluster's logs are printed first. */
  readonly close: (outcome: { readonly hasFailed: boolean }) => Promise<void>;
};

/** A topic with everything that `describeTopic` needs to run it. */
export type RunnableTopic<Context> = Omit<Topic, 'scenarios'> & {
  readonly scenarios: readonly Scenario<Context>[];
  /** Returns the reason why the topic cannot run on this host, or null if it can run. */
  readonly findSkipReason: () => Promise<string | null>;
  readonly createEnvironment: (log: (line: string) => void) => Promise<ScenarioEnvironment<Context>>;
};
