/** Finds the node's network service. The service is never a child of the agent, which lacks the privileges. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { NETWORK_SERVICE_DIRS } from '@quorate/core/config/node-network-schema';
import type { Config } from '@quorate/core/config/schema';
import { NETWORK_UNIT } from '@quorate/host/systemd';
import { exec } from '@quorate/kit/exec';
import { findOwnUnit } from '@quorate/qemu/unit-launcher';
import type { AgentContext } from '../context';

export type ServiceLocation = {
  /** Null if the node has no network service. */
  readonly socketPath: string | null;
  /** Runs the command that follows as user 0 in the service's network namespace. Empty if the agent is already there. */
  readonly commandPrefix: readonly string[];
};

/**
 * Locates the service from the configuration. Only a daemon in a system unit uses the host's service by default, so
 * that a second daemon on the host cannot overwrite the networks of the installed node.
 */
export const locateNetworkService = async ({ network }: Pick<Config['node'], 'network'>): Promise<ServiceLocation> => {
  const defaultDir = (await findOwnUnit()) === null ? null : NETWORK_SERVICE_DIRS.run;
  const dir = network.service_dir || defaultDir;
  // An ordinary user can enter a network namespace only together with the user namespace that owns it.
  const userOptions = process.getuid?.() === 0 ? [] : ['--user', '--preserve-credentials'];
  const enter = ['nsenter', `--target=${network.namespace_pid}`, '--net', ...userOptions, '--'];
  return {
    socketPath: dir === null ? null : join(dir, 'service.sock'),
    commandPrefix: network.namespace_pid === 0 ? [] : enter,
  };
};

/**
 * Asks systemd to install the service if it has never run on this host, and does not wait for the result. A node that
 * was enabled only in its configuration file has neither the unit nor the packages, and could otherwise not start VMs.
 * Masking the unit prevents the installation. Never throws.
 */
export const requestServiceInstallation = async (
  { logger, searchPath, signal }: Pick<AgentContext, 'logger' | 'searchPath' | 'signal'>,
  { network }: Pick<Config['node'], 'network'>,
): Promise<void> => {
  if (network.service_dir !== '' || existsSync(NETWORK_SERVICE_DIRS.state)) return;
  const options = { env: { PATH: searchPath }, signal };
  try {
    if ((await findOwnUnit()) === null) return;
    if ((await exec('systemctl', ['is-enabled', NETWORK_UNIT], options)).stdout.startsWith('masked')) return;
    const unit = ['--quiet', '--collect', '--no-block', '--unit=quorate-network-setup'];
    const { code, stderr } = await exec(
      'systemd-run',
      [...unit, '/usr/bin/quorated', 'node', 'enable', '--network-only'],
      options,
    );
    if (code === 0) logger.info('installing the network service');
    else logger.warn({ reason: stderr.trim() }, 'failed to install the network service');
  } catch (error) {
    logger.warn({ reason: String(error) }, 'failed to install the network service');
  }
};
