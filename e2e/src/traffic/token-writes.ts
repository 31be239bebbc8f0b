/**
 * Generates writes that a drill can verify afterwards, by creating join tokens over REST. A 201 response acknowledges a
 * write, and any other response rejects it. Without a response, the outcome is unknown.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CreateJoinTokenOutputSchema, type JoinToken } from '@quorate/core/api/join-tokens';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { parseJsonBody } from '../harness/http';
import type { Replica } from '../harness/replica';

export type WriteOutcome =
  | {
      readonly kind: 'acknowledged';
      readonly via: string;
      readonly name: string;
      readonly id: string;
      readonly durationMs: number;
      readonly atMs: number;
    }
  | {
      readonly kind: 'refused';
      readonly via: string;
      readonly name: string;
      readonly status: number;
      readonly code: string;
      readonly durationMs: number;
      readonly atMs: number;
    }
  | {
      readonly kind: 'unknown';
      readonly via: string;
      readonly name: string;
      readonly error: string;
      readonly durationMs: number;
      readonly atMs: number;
    };

export type WriteLog = {
  readonly outcomes: readonly WriteOutcome[];
  /** Sends one write through the replica and never throws. `atMs` is `performance.now()` at the end of the request. */
  readonly write: (via: Replica, options?: { readonly timeoutMs?: number }) => Promise<WriteOutcome>;
  /** Describes the acknowledged writes that are missing from a list of join tokens. */
  readonly missingFrom: (listed: readonly JoinToken[]) => readonly string[];
};

/** Creates a writer that records the outcome of each write. */
export const createWriteLog = (adminToken: () => string): WriteLog => {
  const outcomes: WriteOutcome[] = [];
  let count = 0;
  return {
    outcomes,
    write: async (via, { timeoutMs = 10_000 } = {}) => {
      count += 1;
      const name = `write-${count}`;
      const outcome = await send(via, { name, token: adminToken(), timeoutMs });
      outcomes.push(outcome);
      return outcome;
    },
    missingFrom: (listed) => {
      const ids = new Set(listed.map((token) => token.id));
      return outcomes.flatMap((outcome) =>
        outcome.kind === 'acknowledged' && !ids.has(outcome.id) ? [`${outcome.name} through ${outcome.via}`] : [],
      );
    },
  };
};

/** The delay between writes. It is short enough to detect a 100 ms outage, and leaves CPU time for the cluster. */
const WRITE_DELAY_MS = 25;

/**
 * Writes through each replica in turn. The returned function stops writing and resolves to the longest gap between
 * acknowledged writes, in milliseconds.
 */
export const keepWriting = (writes: WriteLog, via: readonly Replica[]): (() => Promise<number>) => {
  const stopping = new AbortController();
  const run = async (): Promise<number> => {
    let longestMs = 0;
    let lastMs = performance.now();
    for (let index = 0; ; index += 1) {
      const replica = via[index % via.length];
      if (replica === undefined || stopping.signal.aborted) return Math.round(longestMs);
      if ((await writes.write(replica, { timeoutMs: 1_000 })).kind === 'acknowledged') {
        longestMs = Math.max(longestMs, performance.now() - lastMs);
        lastMs = performance.now();
      }
      await sleep(WRITE_DELAY_MS);
    }
  };
  const done = run();
  return () => {
    stopping.abort();
    return done;
  };
};

const send = async (
  via: Replica,
  options: { name: string; token: string; timeoutMs: number },
): Promise<WriteOutcome> => {
  const { name } = options;
  const startedAt = performance.now();
  const commonFields = () => ({
    via: via.name,
    name,
    durationMs: performance.now() - startedAt,
    atMs: performance.now(),
  });
  try {
    const response = await via.call({
      method: 'POST',
      path: '/v1/nodes/join-tokens',
      token: options.token,
      body: { kind: 'cluster', name },
      timeoutMs: options.timeoutMs,
    });
    if (response.status === 201)
      return {
        kind: 'acknowledged',
        id: CreateJoinTokenOutputSchema.parse(parseJsonBody(response)).token.id,
        ...commonFields(),
      };
    const problem = ProblemSchema.safeParse(parseJsonBody(response));
    return {
      kind: 'refused',
      status: response.status,
      code: problem.success ? problem.data.code : response.text.slice(0, 200),
      ...commonFields(),
    };
  } catch (error) {
    return { kind: 'unknown', error: String(error), ...commonFields() };
  }
};
