/** What the simulator's program takes as its argument, and what it prints as its last line. */

export const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'silent'] as const;

export type Request = {
  readonly seed: number;
  /** The title of a scenario. Without one, the seed also chooses the cluster, the workload and the faults. */
  readonly scenario?: string;
  /** For how many simulated minutes a random run injects faults. Default: 5. */
  readonly faultMinutes?: number;
  /** Only returns the titles of the scenarios. */
  readonly isListing?: boolean;
  /** The lowest level of the product's log messages that the timeline includes. Default: `silent`. */
  readonly log?: (typeof LOG_LEVELS)[number];
};

export type Result = {
  /** `waiting` is a safe stop after several faults at the same time, which the fault model allows. */
  readonly outcome: 'passed' | 'waiting' | 'failed';
  /** Why the run did not pass. */
  readonly reason?: string;
  /** What a random run has tested. */
  readonly summary?: string;
  readonly simulatedSeconds: number;
  readonly cpuSeconds: number;
  readonly faultCount: number;
  /** Equal traces show that two runs had the same events at the same times. */
  readonly trace: string;
  readonly titles?: readonly string[];
};
