/** `quorated agent --invite` joins a host without etcd to the cluster. */

import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { getAgentDir, lockAgentDir } from '@quorate/agent/agent-dir';
import { clearAgentStatus, waitForAgentConnection } from '@quorate/agent/agent-status';
import { joinAsNode, type NodeIdentity, readNodeIdentity } from '@quorate/agent/node-membership';
import { MemberNameSchema } from '@quorate/core/cluster/member';
import type { Config } from '@quorate/core/config/schema';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { type Invitation, parseInvitation } from '@quorate/core/join/invitation';
import { AGENT_UNIT, DAEMON_UNIT, systemctl, type UnitState, unitState } from '@quorate/host/systemd';
import { createCloser } from '@quorate/kit/closer';
import { ensureDataDir } from '@quorate/kit/data-dir';
import { readEnvironment } from '@quorate/kit/environment';
import { silentLogger } from '@quorate/kit/logger';
import { resolvePaths } from '../config/paths';
import { checkFilePermissions } from '../main/file-permissions';
import { markAsNode } from '../main/node-handover';
import { removeReplicaFile } from '../main/replica-agent';
import { enableNetworkService } from './install-network';
import { withInterruptSignal } from './interrupt';
import { prepareNewHost, shouldRunVms } from './node-enable';
import type { ConfigOptions } from './options';

export type JoinOptions = { readonly name?: string; readonly foreground?: boolean };

/** Joins the cluster. Returns true if the agent now runs as a systemd unit, and false if the caller must run it. */
export const joinWithInvitation = async (
  config: Config,
  invite: string,
  options: ConfigOptions & JoinOptions,
): Promise<boolean> => {
  const mayUseUnit =
    !options.foreground && options.config === undefined && !options.set?.length && process.getuid?.() === 0;
  const unit = mayUseUnit ? await unitState({ unit: AGENT_UNIT }) : 'absent';
  const { name } = await joinCluster(config, { invitation: parseInvitation(invite), name: options.name, unit });
  if (unit === 'absent') return false;
  await startUnit(getAgentDir(resolvePaths(config).dataDir), name);
  return true;
};

const joinCluster = async (
  config: Config,
  request: { readonly invitation: Invitation; readonly name: string | undefined; readonly unit: UnitState },
): Promise<NodeIdentity> => {
  const { invitation, unit } = request;
  const paths = resolvePaths(config);
  const { dataDir } = paths;
  const dir = getAgentDir(dataDir);
  if (existsSync(join(dataDir, 'identity.json')))
    throw new AppError('CONFLICT', {
      message: `${dataDir} contains the data of a replica, so this host cannot join as a node`,
      hint: 'To run VMs on a replica, run "sudo quorated node enable" instead.',
    });
  const name = parseNodeName(request.name ?? (await readNodeIdentity(dir))?.name ?? hostname());
  // VMs keep running while the unit is stopped.
  if (unit === 'active') await systemctl('stop', AGENT_UNIT);
  const closer = createCloser();
  try {
    await checkFilePermissions({ config, paths, configFile: null }, silentLogger);
    await ensureDataDir(dataDir);
    await lockAgentDir({ dir, closer });
    await clearAgentStatus(dir);
    await markAsNode(paths);
    await removeReplicaFile(dataDir);
    if (unit !== 'absent') process.stdout.write(`joining the cluster as node ${name}\n`);
    return await withInterruptSignal((signal) => joinAsNode({ dir, name, invitation, onWarning }, signal));
  } finally {
    await closer.close();
    if (unit === 'active') await systemctl('start', AGENT_UNIT);
  }
};

const startUnit = async (dir: string, name: string): Promise<void> => {
  // Disable the replica's unit, which would otherwise create a new cluster at the next boot.
  await systemctl('disable', '--quiet', DAEMON_UNIT);
  // The host has already joined, so a missing package mirror must not fail the command.
  const write = (text: string): void => void process.stdout.write(text);
  if (!((await shouldRunVms({})) && (await prepareNewHost(write))))
    await enableNetworkService({ env: readEnvironment(), isRoot: true, write }).catch((error: unknown) =>
      write(`warning: ${toAppError(error).message}. To retry, run "sudo quorated node enable".\n`),
    );
  await systemctl('enable', '--now', '--quiet', AGENT_UNIT);
  write(`started ${AGENT_UNIT}; waiting for it to connect to the cluster\n`);
  const { qemuVersion } = await waitForAgentConnection(dir);
  const next =
    qemuVersion === null
      ? 'To run VMs, install QEMU with "sudo quorated node enable".'
      : 'It is listed on the Hosts page of the dashboard.';
  write(`Node ${name} joined the cluster. ${next}\n`);
};

const parseNodeName = (text: string): string => {
  const parsed = MemberNameSchema.safeParse(text);
  if (parsed.success) return parsed.data;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(text)} is not a valid node name: ${parsed.error.issues[0]?.message}`,
    hint: 'Specify a valid name with --name.',
  });
};

const onWarning = (warning: string): void => void process.stderr.write(`Warning: ${warning}\n`);
