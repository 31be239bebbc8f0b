// Runs child processes for the scripts, either collecting their output or passing it through to the terminal.
import { spawn } from 'node:child_process';
import { accessSync, constants, statSync } from 'node:fs';
import { constants as os } from 'node:os';
import { basename, delimiter, join } from 'node:path';
import { workingDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

/**
 * Runs a program and collects what it prints. Never rejects: a program that cannot be started has status 127.
 *
 * @param {string} file
 * @param {string[]} args
 * @param {{ cwd?: string, env?: NodeJS.ProcessEnv, timeoutMs?: number }} [options]
 * @returns {Promise<{ status: number, stdout: string, stderr: string }>}
 */
export function capture(file, args, { cwd = workingDir, env = process.env, timeoutMs } = {}) {
  return new Promise((resolve) => {
    const child = spawn(file, args, { cwd, env, timeout: timeoutMs, stdio: ['ignore', 'pipe', 'pipe'] });
    let stdout = '';
    let stderr = '';
    child.stdout.setEncoding('utf8').on('data', (text) => {
      stdout += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text) => {
      stderr += text;
    });
    child.on('error', (error) => resolve({ status: 127, stdout, stderr: `${stderr}${error.message}\n` }));
    child.on('close', (code, signal) =>
      resolve({ status: code ?? 1, stdout, stderr: signal ? `${stderr}killed by ${signal}\n` : stderr }),
    );
  });
}

/**
 * Runs a program as `capture` does, and returns its standard output.
 *
 * @param {string} file
 * @param {string[]} args
 * @param {{ cwd?: string, env?: NodeJS.ProcessEnv, action?: string }} [options] `action` names the command in an error.
 * @throws {SetupProblem} with the program's error output
 */
export async function runOrThrow(file, args, { action = `${basename(file)} ${args[0]}`, ...options } = {}) {
  const { status, stdout, stderr } = await capture(file, args, options);
  if (status !== 0) throw new SetupProblem(`${action} failed`, { detail: stderr.trim() });
  return stdout;
}

/**
 * A command prefix for `runInTerminal` that gives a program only idle CPU time. Linux can share the CPUs equally between
 * sessions, whatever their nice values (sched(7), "The autogroup feature"), so the new session's value is set too.
 */
export const withLowestPriority = ['sh', '-c', 'echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 "$@"', 'sh'];

const forwardedSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'];

/** npm forwards a signal that the terminal has already delivered. Signals within this interval count as one. */
const duplicateSignalMs = 300;

/**
 * Runs a program in this terminal and resolves with its exit status, which is 128 + n if signal n killed it.
 *
 * The program gets its own process group, so it receives each Ctrl-C exactly once, forwarded by this process. A second
 * Ctrl-C is also forwarded, and the program decides how to handle it. When an interrupted program exits, the rest of
 * its group is killed, because Vitest can leave a worker that still runs a cluster.
 *
 * @param {string} file
 * @param {string[]} args
 * @param {{ cwd?: string, env?: NodeJS.ProcessEnv, stdin?: 'inherit' | 'ignore', output?: 'inherit' | number,
 *   detached?: boolean }} [options] `output` is a file descriptor that receives stdout and stderr instead of the
 *   terminal. With `detached: false`, the program stays in this process group and must tolerate a repeated signal.
 * @returns {Promise<number>}
 */
export function runInTerminal(
  file,
  args,
  { cwd = workingDir, env = process.env, stdin = 'ignore', output = 'inherit', detached = true } = {},
) {
  return new Promise((resolve) => {
    let lastSignalAt = Number.NEGATIVE_INFINITY;
    const forward = (signal) => {
      const now = performance.now();
      if (now - lastSignalAt < duplicateSignalMs) return;
      lastSignalAt = now;
      child.kill(signal);
    };
    // The handlers come first. Otherwise, an early signal would end this process and leave the program running.
    for (const signal of forwardedSignals) process.on(signal, forward);
    const child = spawn(file, args, { cwd, env, stdio: [stdin, output, output], detached });
    const finish = (status) => {
      for (const signal of forwardedSignals) process.removeListener(signal, forward);
      resolve(status);
    };
    child.on('error', (error) => {
      process.stderr.write(`${file}: ${error.message}\n`);
      finish(127);
    });
    child.on('exit', (code, signal) => {
      if (detached && Number.isFinite(lastSignalAt)) killGroup(child.pid);
      finish(code ?? 128 + os.signals[signal]);
    });
  });
}

function killGroup(pid) {
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // The group has no other process.
  }
}

/**
 * Finds an executable on a search path.
 *
 * @param {string} name
 * @param {string} [searchPath]
 * @returns {string | undefined} its full path
 */
export function which(name, searchPath = process.env.PATH ?? '') {
  for (const dir of searchPath.split(delimiter)) {
    if (dir === '') continue;
    const file = join(dir, name);
    try {
      accessSync(file, constants.X_OK);
      if (statSync(file).isFile()) return file;
    } catch {
      // This directory has no such executable, so try the next one.
    }
  }
  return undefined;
}
