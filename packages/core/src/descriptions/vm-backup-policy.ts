/** Describes VM backup policies, for the CLI and the dashboard. */
import type { PolicyRun, VmBackupPolicySpec } from '../api/vm-backup-policies';

/** Returns a phrase such as "pool nas on node-a". */
export const describeDestination = ({ to, node, pool }: VmBackupPolicySpec['destination']): string => {
  if (to === 'object-store') return 'object store (S3)';
  if (node !== undefined) return `pool ${pool ?? 'local'} on ${node}`;
  if (pool !== undefined) return `pool ${pool}`;
  return to === 'node' ? 'another host' : 'automatic';
};

/** Returns a phrase such as "last 3, 7 daily, 4 weekly". */
export const describePolicyRetention = (retention: VmBackupPolicySpec['retention']): string => {
  const tiers = (['hourly', 'daily', 'weekly', 'monthly'] as const).filter((tier) => retention[tier] > 0);
  return [`last ${retention.newest}`, ...tiers.map((tier) => `${retention[tier]} ${tier}`)].join(', ');
};

/** Returns a phrase such as "1 of 3 failed". */
export const describePolicyRun = ({ succeeded, failed, pending }: PolicyRun): string => {
  const total = succeeded + failed + pending;
  if (pending > 0) return `running, ${total - pending} of ${total} finished`;
  if (failed > 0) return `${failed} of ${total} failed`;
  return total === 0 ? 'no VMs matched' : `${succeeded} succeeded`;
};
