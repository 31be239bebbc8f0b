/**
 * Small while little happens, quick while much does. The flags that keep an idle daemon small (small-memory.ts) have V8 collect garbage so often that work
 * takes twice the time. So the one that does it is put down while the process is busy. Nor does V8 give back
 * by itself what a busy time took: it collects when it needs room, not when it has time.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { IncomingMessage } from 'node:http';
import { performance } from 'node:perf_hooks';
import v8 from 'node:v8';
import { systemClock } from './clock';
import type { Logger } from './logger';
import { type Loop, runLoop } from './loop';
import { SMALL_MEMORY_FLAGS, setFlags } from './small-memory';

const EVERY_MS = 1_000;
/** Parts of a second in which something ran. Beside busy neighbours that is mostly waiting for a processor: so what was used of one counts first. */
const BUSY_UTILIZATION = 0.5;
const IDLE_UTILIZATION = 0.1;
/** A replica that uses less is idle, however long it has to wait for that. */
const IDLE_ITSELF = 0.03;
/** Seconds in a row: a start or a join is no busy time. */
const BUSY_LOOKS = 3;
/** Requests other than GET between two looks: so many are a busy time from their first moment. No start, join or page sends them. */
const BURST = 128;
/** Longer than a slow host takes to start and let two others join: the compiler's 4 MB would stay. */
const STEADY_LOOKS = 9;
const IDLE_LOOKS = 10;
/** The optimizing compiler takes a quarter of the processor time of a shorter burst, and gives less back. */
const OPTIMIZE_AFTER_MS = 1_900;
/** Less than this is not worth a collection, which takes as long as a second of an idle replica's work. */
const WORTH_BYTES = 4 * 1024 * 1024;

/** Collections after which V8 forgets the code of a function that did not run. */
const DEFAULT_OLD_AGE = 6;

/** Bytecode that a function may run before V8 thinks of optimizing it. What it was given it keeps until that is used up. */
const DEFAULT_BUDGET = 66 * 1024;
/** Once the compiler is on, and little happens: what is hot is optimized some ten times later, and an idle daemon runs nothing so often. */
const LATE = `--interrupt-budget=${10 * DEFAULT_BUDGET}`;

/** The compiler is in memory by now. And V8 ends a process that is told to collect only once while it is between two such collections. */
const OF_THE_START = ['--no-turbofan', '--memory-reducer-single-gc'];

/** `steady`: as small, but what is hot is optimized. */
export type Fit = 'small' | 'steady' | 'quick';

/**
 * Gets the utilization of each second, and the same with all waiting for a processor, or that a burst of changes came; says when to change, and to what: `small`
 * also again and again while nothing happens.
 */
export const createFit = (): ((utilization: number | 'burst', withWaiting?: number) => Fit | null) => {
  let [busy, working] = [0, 0];
  let last: readonly number[] = [];
  return (seen, waited) => {
    const utilization = seen === 'burst' ? 1 : seen;
    const withWaiting = waited ?? utilization;
    busy = utilization > BUSY_UTILIZATION ? Math.max(busy + 1, seen === 'burst' ? BUSY_LOOKS : 0) : 0;
    last = [...last, utilization].slice(-IDLE_LOOKS);
    // Who gets little of a crowded host needs quick code most.
    working = withWaiting >= IDLE_UTILIZATION && utilization >= IDLE_ITSELF ? working + 1 : 0;
    if (busy === BUSY_LOOKS) return 'quick';
    if (working === STEADY_LOOKS) return 'steady';
    // On average: on a slow host one second of ten is always above it.
    if (last.length < IDLE_LOOKS || last.reduce((sum, one) => sum + one) >= IDLE_LOOKS * IDLE_UTILIZATION) return null;
    last = [];
    return 'small';
  };
};

/** Fits the memory of this process to what it does until the signal aborts. */
export const fitMemory = (options: { readonly signal: AbortSignal; readonly logger: Logger }): Loop => {
  const judge = createFit();
  let usedAfterBytes = 0;
  const look = createUtilization();
  let changes = 0;
  /** Since when it is busy. */
  let lastingMs: number | null = null;
  let fit: Fit = 'small';
  const count = (started: unknown): void => {
    if ((started as { readonly request: IncomingMessage }).request.method !== 'GET' && ++changes === BURST && fit !== 'quick') loop.wake();
  };
  subscribe(REQUESTS, count);
  options.signal.addEventListener('abort', () => unsubscribe(REQUESTS, count), { once: true });
  const loop = runLoop({
    name: 'fit-memory',
    everyMs: EVERY_MS,
    signal: options.signal,
    logger: options.logger,
    run: async () => {
      const [utilization, withWaiting] = look();
      const isBurst = changes >= BURST;
      const now = judge(isBurst ? 'burst' : utilization, withWaiting);
      lastingMs = utilization > BUSY_UTILIZATION || isBurst ? (lastingMs ?? performance.now()) : null;
      changes = 0;
      if ((now === 'small' && fit === 'quick') || (now === 'steady' && fit !== 'quick')) setFlags(LATE);
      if (now === 'quick' || now === 'small') fit = now;
      if (now === 'steady' || (fit === 'quick' && lastingMs !== null && performance.now() - lastingMs >= OPTIMIZE_AFTER_MS)) setFlags('--turbofan');
      if (now === 'quick') {
        setFlags('--sparkplug', '--no-optimize-for-size', `--heap-growing-percent=${GROWING_PERCENT}`, `--interrupt-budget=${DEFAULT_BUDGET}`);
        await growYoung(options.signal);
      }
      if (now !== 'small') return;
      setFlags(...SMALL_MEMORY_FLAGS.filter((flag) => !OF_THE_START.includes(flag)), '--heap-growing-percent=0');
      if (process.memoryUsage().heapUsed - usedAfterBytes < WORTH_BYTES) return;
      await collect();
      // The code of the start is gone. From now on a collection must not take what is compiled again a moment later.
      setFlags(`--bytecode-old-age=${DEFAULT_OLD_AGE}`);
      usedAfterBytes = process.memoryUsage().heapUsed;
    },
  });
  return loop;
};

/** Where Node tells of each request that one of its servers begins. */
const REQUESTS = 'http.server.request.start';

/** Since the call before, or since it was made. */
const createUtilization = (): (() => [number, number]) => {
  let [loop, processor, atMs] = [performance.eventLoopUtilization(), process.cpuUsage(), performance.now()];
  return () => {
    const { utilization } = performance.eventLoopUtilization(loop);
    const { user, system } = process.cpuUsage(processor);
    const used = (user + system) / 1_000 / Math.max(1, performance.now() - atMs);
    [loop, processor, atMs] = [performance.eventLoopUtilization(), process.cpuUsage(), performance.now()];
    return [used < IDLE_UTILIZATION ? used : utilization, utilization];
  };
};

/** The heap may grow by so much over what was in use before V8 collects again. Its own choice takes 30 MiB more, and a job a twentieth less. */
const GROWING_PERCENT = 150;
/**
 * Room for new objects, as V8 counts it. Two megabytes hold what a few dozen jobs leave behind, and most of it is still in use when V8 looks: with this a job
 * takes a sixth less.
 */
const YOUNG_BYTES = 16 * 1024 * 1024;
const GROWN_WITHIN_MS = 1_000;
const LOOK_EVERY_MS = 5;

/** V8 doubles that room when most of it is in use, and has no bound that could be set in a running process: so it may, for as long as it takes. */
const growYoung = async (signal: AbortSignal): Promise<void> => {
  const youngBytes = (): number => v8.getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')?.space_size ?? 0;
  const startedAt = performance.now();
  setFlags('--semi-space-growth-factor=2');
  try {
    while (youngBytes() < YOUNG_BYTES && performance.now() - startedAt < GROWN_WITHIN_MS) await systemClock.sleep(LOOK_EVERY_MS, signal);
  } finally {
    setFlags('--semi-space-growth-factor=1');
  }
};

/** What an inspector's "collect garbage" does: unlike a plain collection it makes the heap itself smaller. Takes 30 to 100 ms. */
const collect = async (): Promise<void> => {
  const { Session } = await import('node:inspector/promises');
  const session = new Session();
  session.connect();
  try {
    await session.post('HeapProfiler.collectGarbage');
  } finally {
    session.disconnect();
  }
};
