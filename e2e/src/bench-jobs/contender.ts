/** What is measured: a queue, as one process sees it. */

export type Payload = { readonly at: number; readonly text: string };
export type Handler = (payload: Payload) => Promise<void> | void;

export type Contender = {
  /** Resolves when the queue has taken the job for good. */
  readonly one: (payload: Payload) => Promise<void>;
  readonly many: (payloads: readonly Payload[]) => Promise<void>;
  readonly close: () => Promise<void>;
};

/** What a process of the benchmark is to be. */
export type Role = {
  readonly contender: 'ours' | 'beside' | 'bullmq' | 'graphile-worker' | 'pg-boss' | 'raw';
  /** Whether it runs jobs, and how many at once. */
  readonly work: boolean;
  readonly concurrency: number;
  /** Milliseconds that a job takes; 0: it does nothing. */
  readonly jobMs: number;
  readonly target: Readonly<Record<string, unknown>>;
};

export type Open = (role: Role, handler: Handler) => Promise<Contender>;

/** About 200 bytes of payload, as the others are measured with. */
export const TEXT = 'x'.repeat(150);
