/** Parses untrusted documents outside the event loop, and counts the time toward the caller's budget. See DESIGN.md. */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type BudgetedProject, createBudgetError, getBudget } from '@quorate/core/compute/budgets';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { formatDuration } from '@quorate/core/text/duration';
import { raceAbort } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { createMutex } from '@quorate/kit/mutex';
import { fromPlainError } from '@quorate/kit/plain-error';
import { getCpuMsSince, type Parse, type ParseResponse } from './parser';
import { createParserPool, type ParserLimits } from './parser-pool';

/** The fields of an `Actor` that determine its budget. A caller without a role counts as an administrator. */
type Caller = {
  readonly name: string;
  readonly role?: string;
  readonly projectRoles?: Readonly<Record<string, string>>;
};

/** The parsing of one request. Both methods throw `QUOTA_EXCEEDED` or `RATE_LIMITED` once a budget is used up. */
export type ParsingSession = {
  /** Identical documents are parsed only once, and share their output. */
  readonly parse: Parse;
  /**
   * Call this before each step of a long computation on the event loop. It counts the time since the previous call,
   * and lets other work run.
   */
  readonly pause: () => Promise<void>;
};

export type Parsing = {
  readonly open: (caller: Caller, signal: AbortSignal) => ParsingSession;
  /** Throws `RATE_LIMITED` unless the caller's budget has space for a whole request. */
  readonly admit: (caller: Caller) => void;
  /** Throws `RATE_LIMITED` if the caller's budget is used up even for requests that were already admitted. */
  readonly check: (caller: Caller) => void;
  /** Counts time that the event loop has used for the caller's input. */
  readonly charge: (caller: Caller, cpuMs: number) => void;
};

type ParsingDeps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly signal: AbortSignal;
  readonly loadProgram: () => Promise<string>;
  /** Returns a project's budgets from memory. */
  readonly getProject: (name: string) => BudgetedProject;
  readonly limits?: ParserLimits;
};
type Account = ReturnType<ReturnType<typeof createAccounts>>;

const LIMITS: ParserLimits = { processes: 2, timeoutMs: 10_000, heapMiB: 256 };
/** A computation gives way to other work after this time. */
const SLICE_MS = 10;
const MINUTE_MS = 60_000;

export const createParsing = (deps: ParsingDeps): Parsing => {
  const { limits = LIMITS } = deps;
  const runInPool = createParserPool({ ...deps, limits });
  const getAccount = createAccounts(deps);

  const open: Parsing['open'] = (caller, signal) => {
    const account = getAccount(caller);
    const { spend, check } = createRequestBudget(account, signal);
    const slices = createSliceTimer(deps.clock, spend);
    const responses = new Map<string, ParseResponse>();
    const run = (subject: string, input: unknown): Promise<ParseResponse> =>
      account.inTurn(async () => {
        check();
        // A canceled request keeps its turn until its document is finished, and pays for it.
        const response = await runInPool({ subject, input });
        spend(response.cpuMs);
        return response;
      }, signal);
    return {
      parse: async ({ subject, parse }, input) => {
        const key = createHash('sha256').update(subject).update(JSON.stringify(input)).digest('base64');
        let response = responses.get(key);
        if (response === undefined) {
          slices.end();
          response = await raceAbort(run(subject, input), signal);
          responses.set(key, response);
        }
        if (response.kind === 'parsed') return response.output as ReturnType<typeof parse>;
        throw response.kind === 'failed' ? fromPlainError(response.error) : tooComplexError(subject, limits);
      },
      pause: async () => {
        if (slices.isOver()) {
          slices.end();
          await nextTurn();
        }
        check();
        slices.start();
      },
    };
  };
  return {
    open,
    admit: (caller) => getAccount(caller).requireAtMost(0),
    check: (caller) => getAccount(caller).check(),
    charge: (caller, cpuMs) => getAccount(caller).charge(cpuMs),
  };
};

const tooComplexError = (subject: string, { timeoutMs, heapMiB }: ParserLimits): AppError =>
  new AppError('INVALID_INPUT', {
    message: `${subject} cannot be parsed within ${formatDuration(timeoutMs)} and ${heapMiB} MiB of memory`,
    hint: 'Make the document smaller or less deeply nested. These limits are fixed.',
    data: { reason: 'DOCUMENT_TOO_COMPLEX' },
  });

/**
 * Returns the function that finds a caller's account. Project members share the account of their project, so that more
 * API tokens do not give them more time. Any other caller has a separate account with the budgets of `default`.
 */
const createAccounts = ({ clock, getProject }: ParsingDeps) => {
  /** The used time drains at the rate of the budget. An entry exists only while time is used or a document waits. */
  const usages = new Map<string, { readonly usedMs: number; readonly atMs: number; readonly perMinuteMs: number }>();
  const queues = new Map<string, { readonly lock: ReturnType<typeof createMutex>; length: number }>();
  const getUsedMs = (key: string): number => {
    const { usedMs = 0, atMs = 0, perMinuteMs = 0 } = usages.get(key) ?? {};
    return Math.max(0, usedMs - ((clock.monotonic() - atMs) * perMinuteMs) / MINUTE_MS);
  };
  const getPerMinuteMs = (project: BudgetedProject): number => getBudget(project, 'parsingSecondsPerMinute') * 1_000;
  return ({ name, role = 'admin', projectRoles = {} }: Caller) => {
    const [ownProject] = Object.keys(role === 'member' ? projectRoles : {})
      .filter((candidate) => projectRoles[candidate] === 'developer')
      .sort()
      .map(getProject)
      .sort((a, b) => getPerMinuteMs(b) - getPerMinuteMs(a));
    const project = ownProject ?? getProject(DEFAULT_PROJECT);
    const key = ownProject === undefined ? `${role} ${name}` : project.name;
    const perMinuteMs = getPerMinuteMs(project);
    const perRequestMs = getBudget(project, 'parsingSecondsPerRequest') * 1_000;
    const isExempt = role === 'admin';
    const requireAtMost = (overdraftMs: number): void => {
      if (isExempt) return;
      if (perMinuteMs === 0)
        throw createBudgetError(project, 'parsingSecondsPerMinute', { remedy: 'Send the request without documents.' });
      const excessMs = getUsedMs(key) - perMinuteMs;
      if (excessMs <= overdraftMs) return;
      throw createBudgetError(project, 'parsingSecondsPerMinute', {
        retryAfterMs: (excessMs * MINUTE_MS) / perMinuteMs,
      });
    };
    return {
      project,
      perRequestMs,
      requireAtMost,
      // The overdraft lets an admitted request finish, so that its retries cannot fail forever.
      check: () => requireAtMost(perRequestMs),
      charge: (cpuMs: number): void => {
        if (isExempt) return;
        for (const other of usages.keys()) if (getUsedMs(other) === 0) usages.delete(other);
        usages.set(key, { usedMs: getUsedMs(key) + cpuMs, atMs: clock.monotonic(), perMinuteMs });
      },
      /** Runs the documents of one account one after another. */
      inTurn: async <T>(work: () => Promise<T>, signal: AbortSignal): Promise<T> => {
        const queue = queues.get(key) ?? { lock: createMutex(), length: 0 };
        queues.set(key, queue);
        queue.length += 1;
        try {
          return await queue.lock(work, signal);
        } finally {
          queue.length -= 1;
          if (queue.length === 0) queues.delete(key);
        }
      },
    };
  };
};

const createRequestBudget = (account: Account, signal: AbortSignal) => {
  let usedMs = 0;
  return {
    spend: (cpuMs: number): void => {
      usedMs += cpuMs;
      account.charge(cpuMs);
    },
    check: (): void => {
      signal.throwIfAborted();
      if (usedMs > account.perRequestMs)
        throw createBudgetError(account.project, 'parsingSecondsPerRequest', {
          remedy: 'Send fewer or smaller documents in each request.',
        });
      account.check();
    },
  };
};

/**
 * Measures the time for which a request holds the event loop. A slice is discarded if the loop turns before it ends,
 * because the request has then waited for I/O while other requests ran.
 */
const createSliceTimer = (clock: ParsingDeps['clock'], spend: (cpuMs: number) => void) => {
  let slice: { readonly atMs: number; readonly cpu: NodeJS.CpuUsage } | null = null;
  return {
    start: (): void => {
      if (slice !== null) return;
      const started = { atMs: clock.monotonic(), cpu: process.cpuUsage() };
      slice = started;
      setImmediate(() => {
        if (slice === started) slice = null;
      });
    },
    isOver: (): boolean => slice !== null && clock.monotonic() - slice.atMs >= SLICE_MS,
    end: (): void => {
      // The elapsed time includes waiting for a CPU, and the CPU time includes other threads.
      if (slice !== null) spend(Math.min(clock.monotonic() - slice.atMs, getCpuMsSince(slice.cpu)));
      slice = null;
    },
  };
};
