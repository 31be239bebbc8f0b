/** Runs the node agent of `quorated serve`: in its own systemd unit if that is installed, and otherwise as a child. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { findAgentProcess, getAgentDir } from '@quorate/agent/agent-dir';
import { withParentDeathSignal } from '@quorate/etcd/child-command';
import { getRestartNotesDir } from '@quorate/host/restart-notes';
import { AGENT_UNIT, systemctl } from '@quorate/host/systemd';
import { UNIT_SEARCH_PATH } from '@quorate/host/unit-sandbox';
import { type Environment, readEnvironment } from '@quorate/kit/environment';
import { execService } from '@quorate/kit/exec-interactive';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import { findOwnUnit } from '@quorate/qemu/unit-launcher';
import type { AgentService } from '../main/replica-agent';
import { RESTART_NOTE_VARIABLE } from './freeze-monitor';
import { type ConfigOptions, chooseConfigFile } from './options';

type ChildOptions = {
  readonly options: ConfigOptions;
  readonly dataDir: string;
  readonly logger: Logger;
  /** Aborts when the daemon is stopping. */
  readonly stop: AbortSignal;
};

/** `RestartSec` of the daemon's unit, and `TimeoutStopSec` of the agent's. */
const RESTART_DELAY_MS = 2_000;
const STOP_TIMEOUT_MS = 60_000;

/** The unit is also enabled, so that it starts at the next boot even if the replica does not. */
export const agentUnit: AgentService = {
  start: async () => {
    await systemctl('start', '--no-block', AGENT_UNIT);
    await systemctl('enable', '--quiet', '--no-reload', AGENT_UNIT);
  },
  stop: async () => {
    await systemctl('disable', '--quiet', '--no-reload', AGENT_UNIT);
    await systemctl('stop', '--no-block', AGENT_UNIT);
  },
};

/** Returns true if this process is the installed service, and the agent's unit would read the same configuration. */
export const canUseAgentUnit = async (options: ConfigOptions): Promise<boolean> =>
  (await chooseConfigFile(options)).isUsedByUnits &&
  !options.set?.length &&
  (await findOwnUnit()) !== null &&
  // A request to systemd could time out on a busy host, and a child would then compete with the unit.
  UNIT_SEARCH_PATH.some((directory) => existsSync(join(directory, AGENT_UNIT)));

/**
 * Keeps `quorated agent` running as a child process, which exits with the daemon. No child is started while another
 * agent is running, so any service manager can run the agent instead. `stop` waits until the child has exited.
 */
export const createAgentChild = ({ options, dataDir, logger, stop }: ChildOptions): AgentService => {
  let running: { readonly controller: AbortController; readonly done: Promise<void> } | null = null;
  const run = async (signal: AbortSignal): Promise<void> => {
    if ((await findAgentProcess(getAgentDir(dataDir))) === null) await runChild(options, dataDir, signal);
  };
  return {
    start: async () => {
      if (running !== null) return;
      const controller = new AbortController();
      const signal = AbortSignal.any([controller.signal, stop]);
      const backoff = { baseMs: RESTART_DELAY_MS, maxMs: RESTART_DELAY_MS };
      const { done } = runLoop({ name: 'agent process', everyMs: RESTART_DELAY_MS, backoff, signal, logger, run });
      running = { controller, done };
    },
    stop: async () => {
      running?.controller.abort();
      await running?.done;
      running = null;
    },
  };
};

const runChild = async ({ config, set = [] }: ConfigOptions, dataDir: string, signal: AbortSignal): Promise<void> => {
  const env: Environment = {
    ...readEnvironment(),
    [RESTART_NOTE_VARIABLE]: join(getRestartNotesDir(dataDir), 'quorate-agent'),
    // These variables belong to the daemon's unit.
    NOTIFY_SOCKET: undefined,
    RUNTIME_DIRECTORY: undefined,
  };
  const flags = [...(config === undefined ? [] : ['--config', config]), ...set.flatMap((value) => ['--set', value])];
  const execArgv = process.execArgv.filter((argument) => !argument.startsWith('--inspect'));
  const { file, args } = await withParentDeathSignal(
    { file: process.execPath, args: [...execArgv, process.argv[1] ?? '', 'agent', ...flags] },
    { path: env.PATH ?? '', by: 'SIGKILL' },
  );
  await execService(file, args, { env, signal, graceMs: STOP_TIMEOUT_MS });
};
