/** Replaces `node:fs` and `node:fs/promises`. No code in a simulation can reach the real disk. */
import { EventEmitter, on } from 'node:events';
import fs from 'node:fs';
import promises from 'node:fs/promises';
import { findVolume, type PathLike, requireEntry } from '../kernel/files';
import { getCurrentProcess } from '../kernel/host';
import { schedule, world } from '../kernel/world';
import { changingCalls, readingCalls } from './fs-sync';
import { replaceAll } from './unmodeled';

type Call = (...args: unknown[]) => unknown;
type AsyncCall = (...args: unknown[]) => Promise<unknown>;

const calls = { ...changingCalls, ...readingCalls } as unknown as Record<string, Call>;

const findHungVolume = (name: string, [file]: unknown[]) => {
  const volume = name in changingCalls ? findVolume(file as PathLike | number) : undefined;
  return volume?.isHung ? volume : undefined;
};

/** A synchronous call cannot block here. On a hung volume it completes, and its process stops running afterward. */
const toSync =
  (name: string, call: Call): Call =>
  (...args) => {
    findHungVolume(name, args)?.whenWorking(getCurrentProcess().freeze());
    return call(...args);
  };

/** Runs a call after the time that the thread pool would need for it. */
const toAsync =
  (name: string, call: Call): AsyncCall =>
  (...args) =>
    new Promise((resolve, reject) => {
      const process = getCurrentProcess();
      const run = (): void => {
        try {
          resolve(call(...args));
        } catch (error) {
          reject(error);
        }
      };
      const start = () => schedule(world.random.between(0.02, name.endsWith('sync') ? 3 : 0.3), run, process);
      const hung = findHungVolume(name, args);
      if (hung === undefined) start();
      else hung.whenWorking(start);
    });

const asyncCalls = Object.fromEntries(
  Object.entries(calls).map(([name, call]) => [name, toAsync(name, call)]),
) as Record<keyof typeof changingCalls | keyof typeof readingCalls, AsyncCall>;

const toCallback =
  (call: AsyncCall): Call =>
  (...args) => {
    const callback = args.pop() as Call;
    call(...args).then((result) => callback(null, result, args[1]), callback);
  };

const writeFile: AsyncCall = async (file, data, options) => {
  if (typeof data === 'string' || data instanceof Uint8Array) return asyncCalls.writeFile(file, data, options);
  const chunks: Buffer[] = [];
  for await (const chunk of data as AsyncIterable<Buffer>) chunks.push(Buffer.from(chunk));
  return asyncCalls.writeFile(file, Buffer.concat(chunks), options);
};

/** Returns the methods of `FileHandle` that the product uses. */
const open: AsyncCall = async (...args) => {
  const fd = (await asyncCalls.open(...args)) as number;
  const bind =
    (call: AsyncCall): AsyncCall =>
    (...rest) =>
      call(fd, ...rest);
  let closing: Promise<unknown> | undefined;
  const close = (): Promise<unknown> => {
    closing ??= asyncCalls.close(fd);
    return closing;
  };
  const streamOptions = (options?: object) => ({
    ...options,
    fd,
    fs: { read: fs.read, write: fs.write, fsync: fs.fsync, close: toCallback(close) },
  });
  return {
    fd,
    close,
    appendFile: bind(writeFile),
    chmod: bind(asyncCalls.fchmod),
    chown: bind(asyncCalls.fchown),
    datasync: bind(asyncCalls.fsync),
    readFile: bind(asyncCalls.readFile),
    stat: bind(asyncCalls.fstat),
    sync: bind(asyncCalls.fsync),
    truncate: bind(asyncCalls.ftruncate),
    writeFile: bind(writeFile),
    read: async (...rest: unknown[]) => ({ buffer: rest[0], bytesRead: await asyncCalls.read(fd, ...rest) }),
    write: async (...rest: unknown[]) => ({ buffer: rest[0], bytesWritten: await asyncCalls.write(fd, ...rest) }),
    createReadStream: (options?: object) => fs.createReadStream('', streamOptions(options)),
    createWriteStream: (options?: object) => fs.createWriteStream('', streamOptions(options)),
  };
};

/** Watches the entries of a directory. */
const watch = (path: PathLike, ...rest: unknown[]) => {
  const { watchers } = requireEntry(path, 'watch').inode;
  const process = getCurrentProcess();
  const emitter = new EventEmitter();
  const notify = (name: string) =>
    schedule(0.1, () => watchers.has(notify) && emitter.emit('change', 'rename', name), process);
  const close = (): void => void watchers.delete(notify);
  watchers.add(notify);
  process.exitHandlers.add(close);
  for (const argument of rest)
    if (typeof argument === 'function') emitter.on('change', argument as Call);
    else (argument as { signal?: AbortSignal } | undefined)?.signal?.addEventListener('abort', close);
  return Object.assign(emitter, { close, ref: () => emitter, unref: () => emitter });
};

async function* watchEvents(path: PathLike, options: { readonly signal?: AbortSignal }) {
  const watcher = watch(path);
  try {
    for await (const [eventType, filename] of on(watcher, 'change', options)) yield { eventType, filename };
  } finally {
    watcher.close();
  }
}

export const installFileSystem = (): void => {
  // Node.js's file streams call the replaced functions.
  const { createReadStream, createWriteStream } = fs;
  const syncForms = Object.entries(calls).map(([name, call]) => [`${name}Sync`, toSync(name, call)]);
  const callbackForms = Object.entries(asyncCalls).map(([name, call]) => [name, toCallback(call)]);
  const writev = toCallback(async (fd, buffers, position) =>
    asyncCalls.write(fd, Buffer.concat(buffers as Buffer[]), null, null, position),
  );
  const streams = { createReadStream, createWriteStream, writev };
  replaceAll('fs', fs, { ...Object.fromEntries([...syncForms, ...callbackForms]), ...streams, watch });
  replaceAll('fs/promises', promises, { ...asyncCalls, open, writeFile, watch: watchEvents });
};
