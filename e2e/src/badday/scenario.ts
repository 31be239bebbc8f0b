/**
 * Types for the failure scenarios that `npm run badday` runs and docs/concepts/failure-scenarios.md lists.
 *
 * A topic is a file in `days/` whose scenarios share one cluster, with each replica in its own network namespace. Each
 * scenario starts and ends with all replicas as voters, unless it sets `usesUp`. Afterward, every replica must have all
 * acknowledged writes.
 */
import type { ScenarioContext } from './scenario-context';

/** The description of a scenario, for the documentation and the `--json` output. */
export type ScenarioDescription = {
  /** A unique name in kebab-case. */
  readonly name: string;
  /** The fault that the scenario injects. */
  readonly injected: string;
  /** The expected behavior of the cluster. */
  readonly promised: string;
  /** The command that an operator must run to recover, or `nobody` if recovery is automatic. */
  readonly by: 'nobody' | `Run "${string}"${string}`;
};

/** A failure scenario that runs on a test cluster. */
export type ClusterScenario = ScenarioDescription & {
  /**
   * Injects the fault and returns a description of what was observed. Throws if the cluster does not behave as
   * expected.
   */
  readonly execute: (context: ScenarioContext) => Promise<string>;
  /** True if the scenario leaves the cluster unusable, so that the next scenario needs a new cluster. */
  readonly usesUp?: boolean;
};

/** The result of one scenario, as written by `--json`. */
export type ScenarioResult = {
  readonly row: ScenarioDescription;
  /** `kept` if the scenario passed, and `broken` if it failed. */
  readonly outcome: 'kept' | 'broken';
  /** What was observed, or the error message of a failed scenario. */
  readonly seen: string;
  readonly seconds: number;
};

/** Options for running a topic. `onInterrupt` registers the cleanup to run on SIGINT or SIGTERM. */
export type TopicRunOptions = {
  readonly isSelected: (scenario: ScenarioDescription) => boolean;
  readonly dir: string;
  readonly log: (line: string) => void;
  readonly onInterrupt: (close: () => Promise<void>) => void;
};

/** A group of related scenarios that share their setup. */
export type Topic = {
  readonly name: string;
  readonly title: string;
  readonly scenarios: readonly ScenarioDescription[];
  /** Returns the reason why the topic cannot run on this host, or null if it can run. */
  readonly findSkipReason: () => Promise<string | null>;
  readonly run: (options: TopicRunOptions) => AsyncIterable<ScenarioResult>;
};
