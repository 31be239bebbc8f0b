/** The effects of a network trial on the kernel and on systemd. */
import { uptime } from 'node:os';
import { getNetworkFileName, isOwnNetworkFile } from '@quorate/core/hosts/network/render';
import type { HostLink, HostNetworkReport, NetworkProbe } from '@quorate/core/hosts/network/report';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { HOST_UNIT } from '../../systemd';
import { planKernelChanges, type Transition } from './kernel-plan';
import { listNetworkdLinks, observeLinks } from './links';
import { listStorageProbes, runProbe } from './probes';
import { findReadOnlyReasons } from './read-only';
import { runIpBatch, runTool } from './tools';

export type NetworkSystem = {
  readonly observeLinks: () => Promise<HostLink[]>;
  readonly findReadOnlyReasons: () => Promise<HostNetworkReport['readOnly']>;
  /** Returns true if any device has this name or alternative name, including the devices that `observeLinks` omits. */
  readonly hasDevice: (name: string) => Promise<boolean>;
  readonly listStorageProbes: () => Promise<NetworkProbe[]>;
  readonly runProbe: typeof runProbe;
  /** Ensures that the trial is reverted at the next boot, and after `seconds` even if this process hangs or stops. */
  readonly arm: (seconds: number) => Promise<void>;
  readonly disarm: () => Promise<void>;
  /** Waits until a host that has just booted has found and named its NICs, so that a slow one is not taken for lost. */
  readonly waitForNics: (signal: AbortSignal) => Promise<void>;
  readonly reload: () => Promise<void>;
  /** Calls `writeFiles` with the names of the files to write even if they are unchanged, and applies the files. */
  readonly converge: (
    transition: Transition,
    writeFiles: (touched: readonly string[]) => Promise<void>,
  ) => Promise<void>;
};

const BOOT_UNIT = 'quorate-network-revert.service';
const TIMER_UNIT = 'quorate-network-trial';
const NIC_WAIT_SECONDS = 60;
const SETTLE = { intervalMs: 250, maxRounds: 40, repairRounds: 6 };

export const createNetworkSystem = ({ clock, logger }: { clock: Clock; logger: Logger }): NetworkSystem => {
  const disarm = async () => void (await runTool('systemctl', 'stop', `${TIMER_UNIT}.timer`).catch(() => undefined));
  // The comparison with the configuration shows whether a failed command matters.
  const runIp = async (commands: readonly string[]) => {
    const errors = await runIpBatch(commands);
    if (errors !== '') logger.warn({ commands, errors }, 'some network commands failed');
  };
  // A revert must also work if systemd-networkd has crashed or D-Bus does not respond.
  const reload = async () =>
    void (await runTool('networkctl', 'reload').catch(() => runTool('systemctl', 'restart', 'systemd-networkd')));
  const pause = () => clock.sleep(SETTLE.intervalMs, new AbortController().signal);
  /**
   * Waits until systemd-networkd has let go of the released links, because it removes their addresses after the reload
   * has returned. A port whose master was deleted fails with its old file, and stays so unless it is reconfigured.
   */
  const settle = async (released: readonly string[]): Promise<void> => {
    for (let round = 0; round < SETTLE.maxRounds; round += 1) {
      await pause();
      const links = (await listNetworkdLinks()) ?? [];
      const own = links.filter(({ NetworkFile }) => isOwnNetworkFile(NetworkFile));
      const failed = links
        .filter((link) => link.AdministrativeState === 'failed' && (own.includes(link) || released.includes(link.Name)))
        .map(({ Name }) => Name);
      const isRepairing = failed.length > 0 && round < SETTLE.repairRounds;
      if (isRepairing) await runTool('networkctl', 'reconfigure', ...failed).catch(() => undefined);
      if (round > 0 && !isRepairing && !own.some(({ Name }) => released.includes(Name))) return;
    }
  };
  return {
    observeLinks,
    findReadOnlyReasons,
    hasDevice: (name) =>
      runTool('ip', 'link', 'show', 'dev', name).then(
        () => true,
        () => false,
      ),
    listStorageProbes,
    runProbe,
    arm: async (seconds) => {
      // The boot unit must be active before the trial exists, or else systemd could start it during the trial.
      await runTool('systemctl', 'enable', '--now', BOOT_UNIT);
      await runTool('sync', '--file-system', '/etc/systemd/system');
      await disarm();
      // The host service reverts a pending trial when it starts.
      const timer = [`--unit=${TIMER_UNIT}`, `--on-active=${seconds}`, '--timer-property=AccuracySec=1s', '--collect'];
      await runTool('systemd-run', ...timer, 'systemctl', 'restart', HOST_UNIT);
    },
    disarm,
    waitForNics: async (signal) => {
      await clock.sleep(1_000 * Math.max(0, NIC_WAIT_SECONDS - uptime()), signal);
      // A container has no udev.
      await runTool('udevadm', 'settle', '--timeout=30').catch(() => undefined);
    },
    reload,
    converge: async (transition, writeFiles) => {
      const plan = planKernelChanges(transition, await observeLinks());
      await writeFiles(plan.reconfigured.map(getNetworkFileName));
      await runIp(plan.beforeReload);
      // systemd-networkd creates a device again only if it has noticed the deletion before the reload.
      if (plan.beforeReload.length > 0) await pause();
      await reload();
      await settle(plan.released);
      await runIp(plan.afterReload);
    },
  };
};
