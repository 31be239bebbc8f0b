/**
 * Starts, stops and signals one `quorated serve` process with its etcd and its node agent. The process can be
 * restarted, and each start is called a run. This module knows nothing about clusters.
 */

import type { Binaries } from './binaries';
import type { HttpResponse } from './http';
import { type LogLine, lastLines, parseLogLines } from './log-lines';
import { findAgentChild, findChildrenByName } from './process-tree';
import { type Child, type ChildExit, isAlive, type ProcessGroup, sendSignal } from './processes';
import { StopWaitingError, waitFor } from './wait-for';

export type StartOptions = { readonly env?: Readonly<Record<string, string>> };

export type ReplicaProcess = {
  readonly start: (options?: StartOptions) => void;
  /** Waits until the current run is ready. If the process exits first, rejects immediately with the end of its log. */
  readonly waitReady: (options?: { readonly timeoutMs?: number }) => Promise<void>;
  /** Sends SIGTERM, then SIGKILL after 20 s. */
  readonly stop: () => Promise<ChildExit>;
  /** Sends SIGKILL to the daemon only, and waits until its etcd and its agent have exited too. */
  readonly kill: () => Promise<void>;
  /** Sends SIGKILL to the daemon, etcd and the agent, which simulates a power failure. */
  readonly killAll: () => Promise<void>;
  /** Sends SIGSTOP to the daemon, etcd and the agent, which simulates a frozen host. */
  readonly pause: () => void;
  readonly resume: () => void;
  readonly isRunning: () => boolean;
  readonly pid: () => number | null;
  readonly etcdPid: () => number | null;
  readonly agentPid: () => number | null;
  /** Returns the exit status of the last run, or null if the daemon is running or was never started. */
  readonly exit: () => ChildExit | null;
  /** Resolves to the exit status of the current run. */
  readonly exited: () => Promise<ChildExit>;
  /** Returns the JSON log lines of the current run. */
  readonly log: () => readonly LogLine[];
  /** Returns all output of the current run, including plain-text error messages. */
  readonly output: () => string;
};

type ReplicaProcessSpec = {
  readonly name: string;
  readonly command: () => readonly string[];
  readonly childEnv: Binaries['childEnv'];
  readonly logFile: string;
  readonly deathSignal: 'SIGTERM' | 'SIGKILL';
  readonly readyz: () => Promise<HttpResponse>;
};

/** The default time that a replica has to become ready. Next to a Ceph drill on two cores, a start has taken 30 s. */
const READY_TIMEOUT_MS = 60_000;

/** Creates the process handle for a replica without starting the daemon. */
export const createReplicaProcess = (group: ProcessGroup, spec: ReplicaProcessSpec): ReplicaProcess => {
  let child: Child | null = null;
  const isRunning = () => child !== null && child.exit() === null;
  const etcdPid = () => (child !== null && isRunning() ? (findChildrenByName(child.pid, 'etcd')[0] ?? null) : null);
  const agentPid = () => (child !== null && isRunning() ? findAgentChild(child.pid) : null);
  const listChildren = () => [etcdPid(), agentPid()].filter((pid) => pid !== null);
  const output = () => child?.output() ?? '';
  /**
   * Signals etcd first. If the daemon died first, etcd would receive its parent-death signal and transfer leadership.
   */
  const signalAll = (signal: NodeJS.Signals) => {
    for (const pid of listChildren()) sendSignal(pid, signal);
    child?.signal(signal);
  };
  const waitForExit = async (children: readonly number[]) => {
    await child?.exited;
    await waitFor(() => !children.some(isAlive), {
      timeoutMs: 15_000,
      everyMs: 10,
      description: `the etcd and the agent of ${spec.name} to exit with their daemon`,
    });
  };
  return {
    start: (options = {}) => {
      if (isRunning()) throw new Error(`${spec.name} is already running`);
      child = group.start({
        command: spec.command(),
        env: spec.childEnv(options.env ?? {}),
        logFile: spec.logFile,
        deathSignal: spec.deathSignal,
      });
    },
    waitReady: async ({ timeoutMs = READY_TIMEOUT_MS } = {}) => {
      await waitFor(
        async () => {
          if (!isRunning())
            throw new StopWaitingError(
              `${spec.name} exited (${describeExit(child?.exit() ?? null)}) before it was ready:\n${lastLines(output(), 20)}`,
            );
          return parseLogLines(output()).some((line) => line.msg === 'ready') && (await spec.readyz()).status === 200;
        },
        { timeoutMs, description: `${spec.name} to be ready` },
      );
    },
    stop: async () => (child === null ? { code: 0, signal: null } : child.stop()),
    kill: async () => {
      const children = listChildren();
      child?.signal('SIGKILL');
      await waitForExit(children);
    },
    killAll: async () => {
      const children = listChildren();
      signalAll('SIGKILL');
      await waitForExit(children);
    },
    pause: () => signalAll('SIGSTOP'),
    resume: () => signalAll('SIGCONT'),
    isRunning,
    pid: () => (child !== null && isRunning() ? child.pid : null),
    etcdPid,
    agentPid,
    exit: () => child?.exit() ?? null,
    exited: async () => (child === null ? { code: 0, signal: null } : child.exited),
    log: () => parseLogLines(output()),
    output,
  };
};

/** Formats an exit status, for example as "exit status 75", "SIGKILL" or "still running". */
export const describeExit = (exit: ChildExit | null): string => {
  if (exit === null) return 'still running';
  return exit.signal ?? `exit status ${exit.code}`;
};
