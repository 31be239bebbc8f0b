/** Parses untrusted documents outside the event loop, and counts the time toward the caller's budget. See DESIGN.md. */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { formatDuration } from '@quorate/core/text/duration';
import { raceAbort } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { createMutex } from '@quorate/kit/mutex';
import { fromPlainError } from '@quorate/kit/plain-error';
import type { CpuCaller, CpuLimiter } from '../budgets/cpu-limiter';
import type { Parse, ParseResponse } from './parser';
import { createParserPool, type ParserLimits } from './parser-pool';

/** The parsing of one request. Both methods throw `RATE_LIMITED` once the budget is used up. */
export type ParsingSession = {
  /** Identical documents are parsed only once, and share their output. */
  readonly parse: Parse;
  /** Lets other work run. Call this before each step of a long computation on the event loop. */
  readonly pause: () => Promise<void>;
};

export type Parsing = { readonly open: (caller: CpuCaller, signal: AbortSignal) => ParsingSession };

type ParsingDeps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly signal: AbortSignal;
  readonly loadProgram: () => Promise<string>;
  readonly cpu: CpuLimiter;
  readonly limits?: ParserLimits;
};

const LIMITS: ParserLimits = { processes: 2, timeoutMs: 10_000, heapMiB: 256 };
/** A computation gives way to other work after this time. */
const SLICE_MS = 10;

export const createParsing = (deps: ParsingDeps): Parsing => {
  const { clock, limits = LIMITS } = deps;
  const runInPool = createParserPool({ ...deps, limits });
  const inTurn = createTurns();

  const open: Parsing['open'] = (caller, signal) => {
    const account = deps.cpu.find(caller);
    // The developers of a project share one turn, so that they cannot occupy all processes.
    const roles = (caller.role === 'member' && caller.projectRoles) || {};
    const [project] = Object.keys(roles)
      .filter((name) => roles[name] === 'developer')
      .sort();
    if (project !== undefined) account?.addProject(project);
    const turnKey = project ?? `user/${caller.cpuOwner ?? caller.id ?? caller.name}`;
    let resumedAtMs = clock.monotonic();
    const responses = new Map<string, ParseResponse>();
    const run = (subject: string, input: unknown): Promise<ParseResponse> =>
      inTurn(
        turnKey,
        async () => {
          await account?.pause(signal);
          // A canceled request keeps its turn until its document is finished, and pays for it.
          const response = await runInPool({ subject, input });
          account?.charge(response.cpuMs);
          return response;
        },
        signal,
      );
    return {
      parse: async ({ subject, parse }, input) => {
        const key = createHash('sha256').update(subject).update(JSON.stringify(input)).digest('base64');
        let response = responses.get(key);
        if (response === undefined) {
          response = await raceAbort(run(subject, input), signal);
          responses.set(key, response);
        }
        if (response.kind === 'parsed') return response.output as ReturnType<typeof parse>;
        throw response.kind === 'failed' ? fromPlainError(response.error) : tooComplexError(subject, limits);
      },
      pause: async () => {
        signal.throwIfAborted();
        if (clock.monotonic() - resumedAtMs < SLICE_MS) return;
        await nextTurn();
        await account?.pause(signal);
        resumedAtMs = clock.monotonic();
      },
    };
  };
  return { open };
};

const tooComplexError = (subject: string, { timeoutMs, heapMiB }: ParserLimits): AppError =>
  new AppError('INVALID_INPUT', {
    message: `${subject} cannot be parsed within ${formatDuration(timeoutMs)} and ${heapMiB} MiB of memory`,
    hint: 'Make the document smaller or less deeply nested. These limits are fixed.',
    data: { reason: 'DOCUMENT_TOO_COMPLEX' },
  });

/** Returns a function that runs the documents with the same key one after another. */
const createTurns = () => {
  const queues = new Map<string, { readonly lock: ReturnType<typeof createMutex>; length: number }>();
  return async <T>(key: string, work: () => Promise<T>, signal: AbortSignal): Promise<T> => {
    const queue = queues.get(key) ?? { lock: createMutex(), length: 0 };
    queues.set(key, queue);
    queue.length += 1;
    try {
      return await queue.lock(work, signal);
    } finally {
      queue.length -= 1;
      if (queue.length === 0) queues.delete(key);
    }
  };
};
