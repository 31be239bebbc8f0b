/** Installs QEMU's programs, and a shell that knows the product's two scripts for VMs. */
import { existsSync, readFileSync } from 'node:fs';
import { WATCHDOG_KILL_MARKER } from '@quorate/qemu/exit-report';
import type { Host, Process, Program } from '../../kernel/host';
import { sleep } from '../../kernel/world';
import { sendDescriptor } from '../../node/descriptors';
import type { Socket } from '../../node/net';
import { unmodeled } from '../../node/unmodeled';
import { runQemuImg, runQemuIo } from './image-tools';
import { runQemuSystem } from './system';

export const QEMU_SYSTEM = 'qemu-system-x86_64';
const MAX_WATCHDOG_SLEEP_MS = 2_000;
const PAUSED_SLEEP_MS = 500;

/** The simulated time at which a watchdog will kill a process, as it has last read it. */
export const watchdogDeadlines = new WeakMap<Process, number>();

/** The script in the agent's `watchdog.ts`. Its arguments are a PID, that process's start time, a file and a directory. */
const runWatchdog: Program = async (self) => {
  const { host, argv } = self;
  const [pid, startTime, file = '', heartbeatDir] = argv.slice(4);
  const target = host.processes.get(Number(pid));
  if (target === undefined || readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ')[21] !== startTime) return;
  const killAndExit = (): void => {
    if (target.exit === null) {
      target.kill();
      self.stdout.write(`${WATCHDOG_KILL_MARKER}\n`);
    }
    self.terminate({ code: 0, signal: null });
  };
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const) self.signalHandlers.set(signal, killAndExit);
  const readWords = (path: string): string[] | undefined => {
    const [line = '', rest] = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : [];
    return rest === undefined ? undefined : line.trim().split(' ');
  };
  for (let claim = ['0'], isStopped = true; target.exit === null;) {
    claim = readWords(file) ?? claim;
    const [rule = 'kill', heartbeat] = claim.slice(6);
    const confirmed = rule === 'arbitrated' ? readWords(`${heartbeatDir}/${heartbeat}`) : undefined;
    const dueMs = 10 * Math.max(Number(claim[0]), Number(confirmed?.[0] ?? 0));
    if (rule === 'kill') watchdogDeadlines.set(target, host.bootedAtMs + dueMs);
    else watchdogDeadlines.delete(target);
    const leftMs = dueMs - 10 * Math.floor(host.uptimeMs / 10);
    if (!(leftMs > 0) && rule === 'kill') break;
    if (leftMs <= 0 || isStopped) target.kill(leftMs <= 0 ? 'SIGSTOP' : 'SIGCONT');
    isStopped = leftMs <= 0;
    if (rule === 'none') return;
    await sleep(isStopped ? PAUSED_SLEEP_MS : Math.min(leftMs, MAX_WATCHDOG_SLEEP_MS));
  }
  killAndExit();
};

/** The program in `pass-file.ts` that sends a file with a QMP command over its standard input. */
const runFileSender: Program = ({ argv, stdin, stderr }) => {
  const [path = '', , text = ''] = argv.slice(-3);
  if (existsSync(path)) sendDescriptor(stdin as Socket, path, text);
  else stderr.write(`ENOENT: no such file or directory, open '${path}'\n`);
  return Number(!existsSync(path));
};

const runShell: Program = (self) => {
  if (self.argv[3] === 'quorate-guard') return runWatchdog(self);
  if (self.argv.at(-1)?.includes('"add-fd"')) return runFileSender(self);
  throw unmodeled(`the shell command ${self.argv.slice(3).join(' ')}`);
};

export const installQemu = (host: Host): void => {
  const programs = { [QEMU_SYSTEM]: runQemuSystem, 'qemu-img': runQemuImg, 'qemu-io': runQemuIo, sh: runShell };
  for (const [name, program] of Object.entries(programs)) host.installProgram(`/usr/bin/${name}`, program);
};
