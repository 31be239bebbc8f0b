/**
 * Runs the file operations of one directory in a child process, and detects when its file system hangs.
 *
 * A slow operation is not a hang: a flush can take minutes, and an NFS server delays the opening of a file until a dead
 * client's lease expires. While operations are pending, the helper therefore probes the file system as a whole. Only an
 * unanswered probe counts. The helper is then killed, so that its queued operations never run, and every operation
 * fails immediately until a new helper's probe returns.
 */
import { setMaxListeners } from 'node:events';
import { execWithIpc } from './exec-ipc';

/** A function of `node:fs/promises`, a method of the open file `handle`, or `probe`. */
type Request = { readonly method: string; readonly args: readonly unknown[]; readonly handle?: number };
type Response = { readonly id: number; readonly value?: unknown; readonly error?: { readonly message: string } };
export type FileHelperOptions = {
  /** Creates the error for a reason such as "has not responded for 15 s". */
  readonly toError: (reason: string) => Error;
  /** How long a probe may take. Default: 15. */
  readonly timeoutSeconds?: number;
};

export const HANG_TIMEOUT_SECONDS = 15;
const THREADS = 64;
const IDLE_SECONDS = 90;

/**
 * One thread is kept free for the probe. `statfs` always reaches a file server, and `O_TMPFILE` waits for a frozen local
 * file system without changing the directory. The process kills itself, because a normal exit waits for its threads.
 */
const CHILD_SOURCE = `
const fs = require('node:fs/promises');
const O_TMPFILE = 0o20000000 | fs.constants.O_DIRECTORY;
const TYPES = ['isFile', 'isDirectory', 'isSymbolicLink', 'isFIFO', 'isSocket', 'isBlockDevice', 'isCharacterDevice'];
const files = new Map();
const waiting = [];
let running = 0;
let lastHandle = 0;
const watch = (dir) => {
  const names = new Set();
  const takeNames = () => [...names].filter((name) => names.delete(name));
  return Object.assign(require('node:fs').watch(dir, (_, name) => names.add(name)), { takeNames });
};
const encode = (value) => {
  if (Array.isArray(value)) return value.map(encode);
  if (!value?.isFile) return value;
  const { atime, mtime, ctime, birthtime } = value;
  return { ...value, atime, mtime, ctime, birthtime, fileTypes: TYPES.map((name) => [name, value[name]()]) };
};
const run = async ({ method, args, handle }) => {
  if (method === 'probe') {
    await fs.statfs(args[0]);
    return fs.open(args[0], O_TMPFILE | fs.constants.O_WRONLY, 0).then((file) => file.close(), () => {});
  }
  if (method === 'open' || method === 'watch') {
    const file = method === 'open' ? await fs.open(...args) : watch(args[0]);
    files.set(++lastHandle, file);
    return lastHandle;
  }
  const target = handle === undefined ? fs : files.get(handle);
  if (method === 'close') files.delete(handle);
  if (method === 'write') return (await target.write(...args)).bytesWritten;
  if (method !== 'read') return encode(await target[method](...args));
  const { buffer, bytesRead } = await target.read(Buffer.allocUnsafe(args[0]), 0, ...args);
  return buffer.subarray(0, bytesRead);
};
const respond = ({ id, ...request }) => run(request).then(
  (value) => process.send({ id, value }),
  (error) => process.send({ id, error: { ...error, message: error.message } }),
);
process.on('message', async (request) => {
  if (request.method === 'probe') return respond(request);
  waiting.push(request);
  if (running === ${THREADS - 1}) return;
  running += 1;
  while (waiting.length > 0) await respond(waiting.shift());
  running -= 1;
});
for (const event of ['disconnect', 'error']) process.on(event, () => process.kill(process.pid, 'SIGKILL'));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => {});
process.send({ id: 0 });
`;

/** Restores the methods of `Stats` and `Dirent`, which a message cannot carry. */
const decode = (value: unknown): unknown => {
  if (Array.isArray(value)) return value.map(decode);
  if (typeof value !== 'object' || value === null || !('fileTypes' in value)) return value;
  const methods = (value.fileTypes as [string, boolean][]).map(([name, result]) => [name, () => result]);
  return { ...value, ...Object.fromEntries(methods) };
};

const startProcess = (dir: string, toError: FileHelperOptions['toError']) => {
  const stopped = new AbortController();
  // This path stays valid after an upgrade has replaced the executable.
  const child = execWithIpc('/proc/self/exe', [`--title=quorate-files ${dir}`, '--eval', CHILD_SOURCE], {
    env: { UV_THREADPOOL_SIZE: String(THREADS) },
    signal: stopped.signal,
    serialization: 'advanced',
  });
  const pending = new Map<number, { resolve: (value: unknown) => void; reject: (error: unknown) => void }>();
  let lastId = 0;
  let isReady = false;
  const stop = (reason: Error): void => {
    // The abort emits the child's `error` event synchronously, which must not replace the reason.
    if (stopped.signal.aborted) return;
    child.kill('SIGKILL');
    stopped.abort(reason);
    for (const { reject } of pending.values()) reject(reason);
    pending.clear();
  };
  child.on('error', (error) => stop(toError(`cannot be accessed, because its helper failed: ${error.message}`)));
  child.on('exit', () => stop(toError('cannot be accessed, because its helper process exited')));
  child.on('message', ({ id, value, error }: Response) => {
    isReady = true;
    if (error === undefined) pending.get(id)?.resolve(decode(value));
    else pending.get(id)?.reject(Object.assign(new Error(error.message), error));
    pending.delete(id);
  });
  child.unref();
  child.channel?.unref();
  const send = (request: Request): Promise<unknown> =>
    new Promise((resolve, reject) => {
      stopped.signal.throwIfAborted();
      lastId += 1;
      child.send({ ...request, id: lastId });
      pending.set(lastId, { resolve, reject });
    });
  return { send, stop, isReady: () => isReady, isStopped: () => stopped.signal.aborted, openFiles: 0 };
};
type HelperProcess = ReturnType<typeof startProcess>;

/** The helper of one directory. Its process starts on demand, and exits when it is idle or this process exits. */
export class FileHelper {
  options: FileHelperOptions;
  private readonly dir: string;
  private process: HelperProcess | null = null;
  private hang = new AbortController();
  private runningProbe: Promise<unknown> | null = null;
  private timer: NodeJS.Timeout | null = null;
  private users = 0;
  private probeSeconds = 0;
  private idleSeconds = 0;

  constructor(dir: string, options: FileHelperOptions) {
    this.dir = dir;
    this.options = options;
  }

  get isHung(): boolean {
    return this.hang.signal.aborted;
  }

  /** Probes the file system while `work` runs. The signal aborts if it hangs. Throws if it hangs already. */
  async watch<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { signal } = this.hang;
    signal.throwIfAborted();
    setMaxListeners(0, signal);
    this.users += 1;
    this.idleSeconds = 0;
    this.scheduleTick();
    try {
      return await work(signal);
    } finally {
      this.users -= 1;
      this.scheduleTick();
    }
  }

  /** Calls a function of `node:fs/promises`. */
  call(method: string, args: readonly unknown[]): Promise<unknown> {
    return this.watch(() => this.getProcess().send({ method, args }));
  }

  /** Opens a file or a directory watcher. After a hang, its `call` keeps failing and its `close` does nothing. */
  open(kind: 'open' | 'watch', openArgs: readonly unknown[]) {
    return this.watch(async () => {
      const owner = this.getProcess();
      const handle = (await owner.send({ method: kind, args: openArgs })) as number;
      owner.openFiles += 1;
      let isClosed = false;
      const send = (method: string, args: readonly unknown[]) => this.watch(() => owner.send({ method, args, handle }));
      return {
        call: send,
        close: async (): Promise<void> => {
          if (isClosed || owner.isStopped()) return;
          isClosed = true;
          owner.openFiles -= 1;
          await send('close', []);
        },
      };
    });
  }

  /** Resolves when the file system responds. Throws if it hangs, and the errors of `statfs`. */
  async probe(): Promise<void> {
    await this.watch(() => this.startProbe());
  }

  private getProcess(): HelperProcess {
    if (this.process?.isStopped() !== false) this.process = startProcess(this.dir, this.options.toError);
    return this.process;
  }

  private async startProbe(): Promise<unknown> {
    if (this.runningProbe !== null) return this.runningProbe;
    const owner = this.getProcess();
    this.runningProbe = owner.send({ method: 'probe', args: [this.dir] }).finally(() => {
      this.runningProbe = null;
      this.probeSeconds = 0;
      if (this.isHung && !owner.isStopped()) this.hang = new AbortController();
    });
    return this.runningProbe;
  }

  /** The timer also keeps this process alive while a caller waits for the helper. */
  private scheduleTick(): void {
    this.timer ??= setTimeout(() => this.tick(), 1_000);
    if (this.users > 0) this.timer.ref();
    else this.timer.unref();
  }

  /** Ticks are counted instead of time, so that a pause of this process is not mistaken for a hang. */
  private tick(): void {
    const { toError, timeoutSeconds = HANG_TIMEOUT_SECONDS } = this.options;
    this.timer = null;
    if (this.runningProbe !== null && this.process?.isReady()) this.probeSeconds += 1;
    if (this.probeSeconds >= timeoutSeconds && !this.isHung) {
      this.hang.abort(toError(`did not respond within ${timeoutSeconds} s`));
      this.process?.stop(this.hang.signal.reason);
    }
    const needsProbe = this.users > 0 || this.isHung;
    if (needsProbe && this.runningProbe === null) this.startProbe().catch(() => undefined);
    this.idleSeconds = needsProbe || this.process?.openFiles ? 0 : this.idleSeconds + 1;
    if (this.idleSeconds < IDLE_SECONDS) this.scheduleTick();
    else this.process?.stop(toError('is no longer in use'));
  }

  /** Repeats a probe that hangs, because another file system was mounted in place of the one that it waits for. */
  restartProbe(): void {
    if (this.isHung) this.process?.stop(this.hang.signal.reason);
  }
}
