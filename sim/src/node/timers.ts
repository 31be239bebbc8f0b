/** Replaces the timers and clocks of Node.js. */
import { ServerResponse } from 'node:http';
import timers from 'node:timers';
import promises from 'node:timers/promises';
import { getCurrentProcess, Process } from '../kernel/host';
import { cancel, EPOCH_MS, schedule, type Task, world } from '../kernel/world';
import { replace, replaceAll } from './unmodeled';

type Callback = (...args: unknown[]) => void;

/** A turn of the event loop takes some time, so that a loop of immediates cannot stop the clock. */
const IMMEDIATE_MS = 0.01;

class Timer {
  readonly #process = getCurrentProcess();
  readonly #run: () => void;
  readonly #delayMs: number;
  #task: Task | undefined;
  #isClosed = false;

  constructor(run: () => void, delayMs: number) {
    this.#run = run;
    this.#delayMs = delayMs;
    this.refresh();
  }

  refresh(): this {
    cancel(this.#task);
    // Node.js fires a timer up to a millisecond late, but keeps the order of timers with the same delay.
    const dueMs = this.#delayMs < 1 ? this.#delayMs : Math.ceil(world.nowMs + this.#delayMs) - world.nowMs;
    if (!this.#isClosed) this.#task = schedule(dueMs, this.#run, this.#process);
    return this;
  }

  close(): void {
    this.#isClosed = true;
    cancel(this.#task);
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  hasRef(): boolean {
    return true;
  }
}

/** Node.js replaces a delay that is not a positive 32-bit integer with 1. */
const toDelay = (delayMs = 1): number => (delayMs >= 1 && delayMs < 2 ** 31 ? Math.trunc(delayMs) : 1);

const clear = (timer: Timer | null | undefined): void => timer?.close();

const timerFunctions = {
  setTimeout: (run: Callback, delayMs?: number, ...args: unknown[]) => new Timer(() => run(...args), toDelay(delayMs)),
  setImmediate: (run: Callback, ...args: unknown[]) => new Timer(() => run(...args), IMMEDIATE_MS),
  setInterval: (run: Callback, delayMs?: number, ...args: unknown[]) => {
    const timer: Timer = new Timer(() => {
      timer.refresh();
      run(...args);
    }, toDelay(delayMs));
    return timer;
  },
  clearTimeout: clear,
  clearImmediate: clear,
  clearInterval: clear,
};

const wait = (delayMs: number, value: unknown, { signal }: { readonly signal?: AbortSignal } = {}) =>
  new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.close();
      const error = new Error('The operation was aborted', { cause: signal?.reason });
      reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }));
    };
    const timer = new Timer(() => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    }, delayMs);
    if (signal?.aborted) abort();
    else signal?.addEventListener('abort', abort, { once: true });
  });

const readWallClock = (): number =>
  Math.floor(EPOCH_MS + world.nowMs + (world.current instanceof Process ? world.current.host.clockOffsetMs : 0));

/** Each process has its own origin, so that code which compares the monotonic clocks of two processes fails. */
const readMonotonicClock = (): number => world.nowMs - getCurrentProcess().startedAtMs;

const readNanoseconds = (): bigint => BigInt(Math.round(readMonotonicClock() * 1e6));

const hrtime = ([seconds, nanoseconds] = [0, 0]): [number, number] => {
  const elapsed = Number(readNanoseconds()) - seconds * 1e9 - nanoseconds;
  return [Math.floor(elapsed / 1e9), elapsed % 1e9];
};

/** Node.js would take the `Date` header from the real clock, and replicas compare their clocks through that header. */
const installDateHeader = (): void => {
  const { writeHead } = ServerResponse.prototype;
  replace(ServerResponse.prototype, {
    writeHead(this: ServerResponse, ...args: Parameters<typeof writeHead>) {
      if (this.sendDate && !this.hasHeader('date')) this.setHeader('date', new Date().toUTCString());
      return writeHead.apply(this, args);
    },
  });
};

export const installTimers = (): void => {
  replace(globalThis, timerFunctions);
  replace(timers, timerFunctions);
  replaceAll('timers/promises', promises, {
    setTimeout: (delayMs: number, value: unknown, options?: object) => wait(toDelay(delayMs), value, options),
    setImmediate: (value: unknown, options?: object) => wait(IMMEDIATE_MS, value, options),
  });
  AbortSignal.timeout = (delayMs) => {
    const controller = new AbortController();
    schedule(delayMs, () =>
      controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError')),
    );
    return controller.signal;
  };
  Date.now = readWallClock;
  globalThis.Date = new Proxy(Date, {
    construct: (target, args, newTarget) =>
      Reflect.construct(target, args.length > 0 ? args : [readWallClock()], newTarget),
  });
  installDateHeader();
  performance.now = readMonotonicClock;
  replace(process, {
    hrtime: Object.assign(hrtime, { bigint: readNanoseconds }),
    uptime: () => readMonotonicClock() / 1_000,
  });
};
