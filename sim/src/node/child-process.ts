/** Replaces `node:child_process`. A command runs the model that `Host.installProgram` has put at its path. */
import childProcess from 'node:child_process';
import { EventEmitter } from 'node:events';
import { PassThrough, Writable } from 'node:stream';
import { getOpenFile, requireEntry, writeToFile } from '../kernel/files';
import { getCurrentProcess, Process, type Program, programs } from '../kernel/host';
import { systemError } from '../kernel/system-error';
import { schedule } from '../kernel/world';
import { replaceAll } from './unmodeled';

type Stdio = string | number;
type SpawnOptions = { readonly env?: Process['env']; readonly cwd?: string; readonly stdio?: Stdio | readonly Stdio[] };

/** Returns the model of a command on the current host, or null if it is not installed. */
export const findProgram = (file: string, searchPath = ''): Program | null => {
  for (const path of file.includes('/') ? [file] : searchPath.split(':').map((directory) => `${directory}/${file}`))
    try {
      return programs.get(requireEntry(path, 'spawn').inode) ?? null;
    } catch {
      // The next directory may contain the program.
    }
  return null;
};

/** Creates a pipe whose readable end belongs to the given process. */
const createPipe = (reader: Process) => {
  const readable = new PassThrough();
  const deliver = (run: () => void): void => void schedule(0.05, () => readable.destroyed || run(), reader);
  const write = (chunk: string | Uint8Array): boolean => {
    const bytes = Buffer.from(chunk);
    deliver(() => readable.write(bytes));
    return true;
  };
  return { readable, write, end: () => deliver(() => readable.end()) };
};

const connectInput = (child: Process, parent: Process): Writable => {
  const { readable, write, end } = createPipe(child);
  child.stdin = readable;
  parent.exitHandlers.add(end);
  child.exitHandlers.add(() => parent.exitHandlers.delete(end));
  return new Writable({
    write: (chunk, _encoding, done) => done(void write(chunk)),
    destroy: (error, done) => {
      if (parent.exitHandlers.delete(end)) end();
      done(error);
    },
  });
};

const connectOutput = (child: Process, name: 'stdout' | 'stderr', stdio: Stdio): PassThrough | null => {
  if (typeof stdio === 'number') {
    const file = getOpenFile(stdio, 'spawn');
    const write = (chunk: string | Uint8Array): boolean => {
      if (!file.inode.volume.isFull && child.exit === null) writeToFile(file, Buffer.from(chunk));
      return true;
    };
    child[name] = { write };
  }
  if (stdio !== 'pipe') return null;
  const pipe = createPipe(getCurrentProcess());
  child[name] = { write: (chunk: string | Uint8Array) => child.exit === null && pipe.write(chunk) };
  child.exitHandlers.add(pipe.end);
  return pipe.readable;
};

const spawn = (file: string, args: readonly string[], { env, cwd, stdio = 'pipe' }: SpawnOptions = {}) => {
  const parent = getCurrentProcess();
  const program = findProgram(file, (env ?? parent.env).PATH);
  const child = new Process(parent.host, {
    argv: [file, ...args],
    env: env ?? parent.env,
    cwd: cwd ?? parent.cwd,
    parent,
  });
  const [stdin, stdout = 'pipe', stderr = 'pipe'] = typeof stdio === 'object' ? stdio : [stdio, stdio, stdio];
  const handle = Object.assign(new EventEmitter(), {
    pid: program === null ? undefined : child.pid,
    exitCode: null as number | null,
    signalCode: null as string | null,
    stdin: stdin === 'pipe' ? connectInput(child, parent) : null,
    stdout: connectOutput(child, 'stdout', stdout),
    stderr: connectOutput(child, 'stderr', stderr),
    kill: (signal: NodeJS.Signals = 'SIGTERM') => child.kill(signal),
    ref: () => undefined,
    unref: () => undefined,
  });
  if (typeof stdin === 'object') child.stdin = stdin;
  if (program === null) {
    child.kill();
    schedule(0, () => handle.emit('error', systemError('ENOENT', 'spawn', file)));
    return handle;
  }
  const reportExit = (): void => {
    Object.assign(handle, { exitCode: child.exit?.code, signalCode: child.exit?.signal });
    handle.emit('exit', handle.exitCode, handle.signalCode);
    schedule(0, () => handle.emit('close', handle.exitCode, handle.signalCode));
  };
  child.exitHandlers.add(() => schedule(0.1, reportExit, parent));
  schedule(0, () => handle.emit('spawn'));
  child.start(program);
  return handle;
};

export const installChildProcesses = (): void => replaceAll('child_process', childProcess, { spawn });
