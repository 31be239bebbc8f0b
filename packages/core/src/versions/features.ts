/**
 * Feature gates for mixed-version clusters. During a rolling upgrade, a feature that older replicas cannot handle stays
 * disabled. It is enabled automatically when the last replica has been upgraded.
 */
import type { Member } from '../cluster/member';
import { compareNatural } from '../cluster/natural-order';
import { AppError } from '../errors/app-error';

/** The Quorate version that introduced each feature. */
export const features = {
  /** VM backups in restic repositories: an older replica cannot read their records or restore them. */
  'restic-vm-backups': '0.4.0',
  /**
   * Allow and deny rules for networks: an older replica would not send them to nodes, and would keep them when it
   * deletes a network.
   */
  'network-rules': '0.4.0',
  /** Fencing tokens include an offset: an older replica would issue tokens without it, and nodes would reject them. */
  'fence-offset': '0.4.0',
  /** Scans for VM backups: an older replica would trust a forged manifest, restore it and count it for retention. */
  'authenticated-vm-backups': '0.4.0',
  /** Security groups: an older replica would place a VM on a node that cannot enforce them. */
  'security-groups': '0.4.0',
  /** Image catalogs: an older replica cannot download an image while it creates a VM. */
  'image-catalogs': '0.4.0',
  /** User data, resets and saved SSH keys: an older replica would create the VM without them. */
  'cloud-init': '0.4.0',
  /** Reboot jobs: an older replica has no handler for them and cannot read their event. */
  'vm-reboot': '0.4.0',
  /** In-place restores: an older replica has no handler for the job, and would not delete the replaced volumes. */
  'vm-restore-in-place': '0.4.0',
  /** Site restores: an older replica would try to restart an HA VM whose disks have not been restored yet. */
  'site-restore': '0.4.0',
  /** VM backup policies: an older replica would skip the ticks of their schedules. */
  'vm-backup-policies': '0.4.0',
  /** Load balancers: an older replica would assign their addresses and ports to VMs. */
  'load-balancers': '0.4.0',
  /** One HA lease per node: an older replica would revoke the whole lease when one VM stops. */
  'node-lease': '0.4.0',
  /** Editing labels and descriptions: an older replica could overwrite an edit with an outdated copy of the record. */
  labels: '0.4.0',
  /** Cordoned nodes: an older replica would still place VMs on them. */
  'node-cordon': '0.4.0',
  /** Placement rules: an older replica would ignore them, and would drop them when it writes the VM's record. */
  'placement-rules': '0.4.0',
  /** Migrations with `liveOnly`: an older replica would restart a VM that cannot be live-migrated. */
  'live-only-migration': '0.4.0',
  /** Migrations with a bandwidth limit: an older replica would ignore the limit. */
  'migration-bandwidth': '0.4.0',
  /** The health check RUNTIME_END_OF_LIFE: an older replica cannot read a status or an alert that has this code. */
  'runtime-health-check': '0.4.0',
  /** Stored VM statuses: an older replica rejects the announcements of agents, and its jobs store no status. */
  'vm-status': '0.4.0',
  /** The health checks for VMs, pools and VM backups: an older replica cannot read a status with their codes. */
  'vm-health-checks': '0.4.0',
  /** Starts, stops and edits without a job: an older replica would drop a pending change from the VM's record. */
  'vm-convergence': '0.4.0',
  /** Hardware version 2: an older replica would drop the VM's settings from the spec that it sends to a node. */
  'vm-hardware-2': '0.4.0',
  /** Images that nodes import: an older replica cannot read the record of an image without a replicated file. */
  'node-images': '0.4.0',
  /** Ceph RBD pools: an older replica or node cannot read the record of such a pool, or of a VM in it. */
  'rbd-pools': '0.4.0',
  /** The VLAN, MTU and DNS options of networks: an older replica would leave them out of a VM's NICs. */
  'network-options': '0.4.0',
  /**
   * Security groups, load balancers and the health checks of networks: an older replica would ignore them when it places
   * a VM or assigns an address, and cannot read a status with their codes.
   */
  'overlay-networks': '0.4.0',
  /** Projects: an older replica cannot read names that contain a project, and would not enforce roles or quotas. */
  projects: '0.4.0',
} as const satisfies Record<string, string>;
export type Feature = keyof typeof features;

/**
 * Returns the replicas that are too old for a feature. An unknown version counts as too old. The feature is enabled if
 * the result is empty.
 */
export const findMembersWithoutFeature = <M extends { readonly version: string | null }>(
  feature: Feature,
  members: readonly M[],
): readonly M[] => members.filter(({ version }) => version === null || compareNatural(version, features[feature]) < 0);

/**
 * Checks that a feature that a user requested is enabled. An unreachable replica with an unknown version is ignored,
 * because its failure may be the reason for the request.
 *
 * @throws AppError `CONFLICT`, with the names of the replicas that are too old.
 */
export const requireFeature = (feature: Feature, members: readonly Pick<Member, 'name' | 'quorateVersion'>[]): void => {
  const knownVersions = members.flatMap(({ name, quorateVersion: version }) =>
    version === null ? [] : [{ name, version }],
  );
  const old = findMembersWithoutFeature(feature, knownVersions).map(({ name, version }) => `${name} runs ${version}`);
  if (old.length === 0) return;
  throw new AppError('CONFLICT', {
    message: `this feature requires Quorate ${features[feature]} on every replica, but ${old.join(', ')}`,
    hint: 'Upgrade the cluster first. Start with "quorate upgrade plan".',
  });
};
