/** Finds the node's network service. The agent never starts that service, because it lacks the privileges. */
import { join } from 'node:path';
import { NETWORK_SERVICE_DIRS } from '@quorate/core/config/node-network-schema';
import type { Config } from '@quorate/core/config/schema';
import { findOwnUnit } from '@quorate/qemu/unit-launcher';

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
