/** The preview of a move to another project, as the CLI and the dashboard show it. */
import type { VmMovePlan } from '../api/vm-move';
import { formatQuotaAmount, QUOTA_FIELDS, QUOTA_LABELS } from '../projects/project-limits';

type Nic = VmMovePlan['nics'][number];

const describeAttachment = ({ network, address, vlan }: Nic['before']): string => {
  const details = [address ?? [], vlan === null ? [] : `VLAN ${vlan}`].flat();
  return details.length === 0 ? network : `${network} (${details.join(', ')})`;
};

const describeNic = ({ slot, before, after }: Nic): string[] => {
  const from = describeAttachment(before);
  if (after === null) return [`NIC ${slot} is in ${from}. Its new network cannot be planned yet.`];
  const to = describeAttachment(after);
  const outcome = after.forwards.length > 0 ? 'stays forwarded' : 'is no longer forwarded';
  return [
    from === to ? `NIC ${slot} stays in ${from}.` : `NIC ${slot} moves from ${from} to ${to}.`,
    ...before.forwards.map(
      ({ protocol, hostPort, guestPort }) => `Host port ${hostPort}/${protocol} ${outcome} to port ${guestPort}.`,
    ),
  ];
};

const describeMembership = (noun: string, verb: string, { removed, added }: VmMovePlan['securityGroups']) => [
  ...removed.map((name) => `${noun} ${name} stops ${verb} the VM.`),
  ...added.map((name) => `${noun} ${name} starts ${verb} the VM.`),
];

const describeQuota = ({ project, before, after, limits }: VmMovePlan['quotas'][number]): string => {
  const amounts = QUOTA_FIELDS.map((field) => {
    const format = (amount: number) => formatQuotaAmount(field, amount);
    const limit = limits[field];
    const suffix = limit === null ? '' : ` (limit ${format(limit)})`;
    return `${QUOTA_LABELS[field]} ${format(before[field])} to ${format(after[field])}${suffix}`;
  });
  return `Project ${project}: ${amounts.join(', ')}.`;
};

const describeBackups = ({ backups, backupPolicies, backupSchedules, fromProject, toProject }: VmMovePlan) => [
  backups.count === 0
    ? 'The VM has no backups.'
    : `${backups.count === 1 ? '1 backup stays' : `${backups.count} backups stay`} in project ${fromProject}, whose members can still restore copies of the VM.`,
  ...describeMembership('Backup policy', 'covering', backupPolicies),
  ...backupSchedules.map((name) => `Schedule ${name} stops backing up the VM.`),
  ...(backupPolicies.added.length === 0 ? [`No backup policy of project ${toProject} covers the VM.`] : []),
];

/** Returns the sections of the preview that are not empty, without the blockers. */
export const describeVmMove = (plan: VmMovePlan): { readonly title: string; readonly lines: readonly string[] }[] =>
  [
    {
      title: 'Networks',
      lines: [
        ...plan.nics.flatMap(describeNic),
        ...describeMembership('Security group', 'protecting', plan.securityGroups),
        ...describeMembership('Load balancer', 'sending connections to', plan.loadBalancers),
      ],
    },
    { title: 'Quota', lines: plan.quotas.map(describeQuota) },
    { title: 'Backups', lines: plan.fromProject === plan.toProject ? [] : describeBackups(plan) },
    { title: 'Other effects', lines: plan.notes },
  ].filter(({ lines }) => lines.length > 0);
