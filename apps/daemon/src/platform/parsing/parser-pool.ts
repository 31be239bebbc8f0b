/** A small pool of parser processes, which start on demand and serve their callers in turns. See DESIGN.md. */
import { AppError } from '@quorate/core/errors/app-error';
import { execWithIpc } from '@quorate/kit/exec-ipc';
import type { ParseRequest, ParseResponse } from './parser';

export type ParserLimits = { readonly processes: number; readonly timeoutMs: number; readonly heapMiB: number };
type PoolOptions = {
  /** Returns the source text of a CommonJS program that calls `serveParsers`. */
  readonly loadProgram: () => Promise<string>;
  readonly limits: ParserLimits;
  /** Kills the processes. */
  readonly signal: AbortSignal;
};
type ParserProcess = ReturnType<typeof startProcess>;

const IDLE_MS = 30_000;
/** A process that misses its own deadline by this much is killed. */
const KILL_GRACE_MS = 60_000;
const LOAD_PROGRAM = "process.once('message', (source) => new Function('require', source)(require))";
const START_SCRIPT = [
  // Without the limit, each document that fills the heap would leave a core dump, with the secrets of other documents.
  'ulimit -c 0',
  // With the daemon's score, the kernel would kill a VM before a parser. The script continues if this write fails.
  '{ echo 1000 >/proc/self/oom_score_adj; } 2>/dev/null',
  'exec "$@"',
].join('; ');
/** V8 ends a process whose heap is full with one of these signals. */
const OUT_OF_MEMORY_SIGNALS: readonly (NodeJS.Signals | null)[] = ['SIGABRT', 'SIGTRAP', 'SIGSEGV', 'SIGILL'];

/**
 * Creates the function that parses one document. Each caller must send one document at a time. Documents are served in
 * the order of their arrival, so a caller waits for at most one document of each other caller.
 */
export const createParserPool = ({ loadProgram, limits, signal }: PoolOptions) => {
  const idle: ParserProcess[] = [];
  const waiting: (() => void)[] = [];
  let busyCount = 0;
  const acquire = async (): Promise<void> => {
    if (busyCount < limits.processes) busyCount += 1;
    else await new Promise<void>((resolve) => waiting.push(resolve));
  };
  const release = (): void => {
    const next = waiting.shift();
    if (next === undefined) busyCount -= 1;
    else next();
  };
  const takeProcess = async (): Promise<ParserProcess> => {
    for (let found = idle.pop(); found !== undefined; found = idle.pop()) if (found.isAlive()) return found;
    const program = await loadProgram();
    signal.throwIfAborted();
    return startProcess(program, limits, signal);
  };
  return async (request: Omit<ParseRequest, 'timeoutMs'>): Promise<ParseResponse> => {
    await acquire();
    try {
      const parserProcess = await takeProcess();
      const response = await parserProcess.run({ ...request, timeoutMs: limits.timeoutMs });
      // An interrupted parser may have left its state inconsistent.
      if (response.kind === 'too-complex') parserProcess.kill();
      else idle.push(parserProcess);
      return response;
    } finally {
      release();
    }
  };
};

const startProcess = (program: string, { heapMiB, timeoutMs }: ParserLimits, signal: AbortSignal) => {
  // The path in /proc stays valid after an upgrade has replaced the executable.
  const node = process.platform === 'linux' ? `/proc/${process.pid}/exe` : process.execPath;
  const command = [node, '--title=quorate-parser', `--max-old-space-size=${heapMiB}`, '--eval', LOAD_PROGRAM];
  const child = execWithIpc('/bin/sh', ['-c', START_SCRIPT, 'sh', ...command], {
    env: {},
    signal,
    serialization: 'advanced',
  });
  let isAlive = true;
  let timer: NodeJS.Timeout | undefined;
  let pending: { resolve: (response: ParseResponse) => void; reject: (error: unknown) => void } | null = null;
  let sentAtMs = 0;
  const kill = (): void => {
    isAlive = false;
    clearTimeout(timer);
    child.kill('SIGKILL');
  };
  const killAfter = (delayMs: number): void => {
    clearTimeout(timer);
    timer = setTimeout(kill, delayMs).unref();
  };
  const fail = (cause: unknown): void => {
    kill();
    pending?.reject(signal.reason ?? new AppError('INTERNAL', { message: 'the parser process failed', cause }));
  };
  child.on('error', fail);
  child.on('exit', (status, exitSignal) => {
    if (OUT_OF_MEMORY_SIGNALS.includes(exitSignal))
      pending?.resolve({ kind: 'too-complex', cpuMs: Math.min(timeoutMs, performance.now() - sentAtMs) });
    fail(new Error(`the process exited with ${exitSignal ?? `status ${status}`}`));
  });
  child.on('message', (response: ParseResponse) => {
    killAfter(IDLE_MS);
    pending?.resolve(response);
  });
  child.send(program);
  const run = (request: ParseRequest): Promise<ParseResponse> =>
    new Promise((resolve, reject) => {
      pending = { resolve, reject };
      sentAtMs = performance.now();
      killAfter(timeoutMs + KILL_GRACE_MS);
      child.send(request);
    });
  return { run, kill, isAlive: () => isAlive };
};
