// The dialog that starts the maintenance, the reboot, the update or the upgrade of hosts.

import { describePlannedHost, findPlanRejection, getRequiredConsent } from '@quorate/core/api/host-operation-plan';
import type { HostOperationKind, PlannedHost } from '@quorate/core/api/host-operations';
import { type DowntimeConsent, listUnconfirmed } from '@quorate/core/vms/downtime';
import { useQuery } from '@tanstack/react-query';
import { type ReactNode, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { MigrationPlan } from '../../components/migration-plan';
import { refreshTasks } from '../../components/tasks/task-queries';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { capitalizeSentence, formatList, formatPlural } from '../../lib/format';
import { LIVE } from '../../lib/query-options';
import { Checkbox } from '../../ui/checkbox';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';

/** Without a name, an update or an upgrade applies to all hosts. */
export type OperationTarget = { readonly kind: HostOperationKind; readonly name?: string | undefined };

const TEXTS = {
  maintenance: {
    verb: 'Start maintenance',
    effect: 'The VMs leave the host, and return when you end the maintenance. No other host can be changed until then.',
  },
  reboot: { verb: 'Reboot', effect: 'The VMs leave the host, and return after it has rebooted and is healthy.' },
  update: {
    verb: 'Update',
    effect: 'One host at a time moves its VMs away, updates and reboots. The first failure stops the update.',
  },
  upgrade: {
    verb: 'Upgrade',
    effect:
      'Quorate creates a cluster backup, installs the release with apt where it is missing, and then restarts on one host at a time. VMs keep running, and no host reboots.',
  },
} as const;

const refreshHosts = (trpc: Trpc) => [...refreshTasks(trpc), trpc.hosts.pathFilter()];

/** Loads the plan, and asks for consent to its downtime. More downtime in a later plan clears the checkbox. */
const usePlan = (target: OperationTarget) => {
  const plan = useQuery(useTRPC().hostOperations.plan.queryOptions(target, { ...LIVE, gcTime: 0 }));
  const [consent, setConsent] = useState({ confirmed: [] as DowntimeConsent[], allowQuorumLoss: false });
  const hosts = plan.data?.hosts ?? [];
  const vms = hosts.flatMap((host) => host.vms);
  const needed = getRequiredConsent({ hosts });
  const isAccepted =
    listUnconfirmed(vms, consent.confirmed).length === 0 && (consent.allowQuorumLoss || !needed.allowQuorumLoss);
  const subjects = [
    ...(needed.confirmed.length > 0 ? [formatPlural(needed.confirmed.length, 'VM')] : []),
    ...(needed.allowQuorumLoss ? ['the API and the dashboard'] : []),
  ];
  const content = (
    <>
      {plan.isPending && <Skeleton className="h-16 w-full" />}
      {plan.error && <FailureNotice failure={toApiFailure(plan.error)} errorTitle="The safety check failed" />}
      {hosts.map((host) => (
        <HostPlan key={host.name} host={host} kind={target.kind} />
      ))}
      {subjects.length > 0 && (
        <Checkbox
          checked={isAccepted}
          onChange={(checked) => setConsent(checked ? needed : { confirmed: [], allowQuorumLoss: false })}
        >
          <span className="font-medium">Accept the downtime of {formatList(subjects)}</span>
        </Checkbox>
      )}
    </>
  );
  return { plan: plan.isSuccess ? plan.data : undefined, consent, isAccepted, content };
};

const HostPlan = ({ host, kind }: { readonly host: PlannedHost; readonly kind: HostOperationKind }) => {
  const { name, skipReason, blockers, vms } = host;
  const lines = skipReason === null ? describePlannedHost(host, kind) : [capitalizeSentence(skipReason)];
  const verdict = blockers.length === 0 ? (['ok', 'Safety check passed'] as const) : (['warning', 'Not safe'] as const);
  const [tone, label] = skipReason === null ? verdict : (['neutral', 'Skipped'] as const);
  return (
    <section aria-label={name} className="flex flex-col gap-1.5 rounded-md border border-line p-3 wrap-anywhere">
      <div className="flex flex-wrap items-center justify-between gap-x-3">
        <span className="font-medium">{name}</span>
        <StatusLabel tone={tone}>{label}</StatusLabel>
      </div>
      {lines.map((line) => (
        <p key={line} className="text-soft">
          {line}
        </p>
      ))}
      {vms.length > 0 && <MigrationPlan vms={vms} />}
    </section>
  );
};

type StartProps = { readonly target: OperationTarget; readonly extraButtons?: ReactNode; readonly onClose: () => void };

/** Shows the safety check and the plan of an operation, and starts it with one confirmation. */
export const StartOperationDialog = ({ target, extraButtons, onClose }: StartProps) => {
  const { plan, consent, isAccepted, content } = usePlan(target);
  const version = plan?.version;
  const { verb, effect } = TEXTS[target.kind];
  const getDisabledReason = (): string | null => {
    if (plan === undefined) return 'The safety check has no result yet.';
    if (findPlanRejection(plan) !== null) return 'The safety check has not passed.';
    return isAccepted ? null : 'Accept the downtime first.';
  };
  return (
    <ConfirmDialog
      title={`${verb}${target.kind === 'maintenance' ? ' of' : ''} ${target.name ?? 'all hosts'}${version ? ` to Quorate ${version}` : ''}?`}
      verb={verb}
      extraButtons={extraButtons}
      variant="primary"
      rule="admin"
      disabledReason={getDisabledReason()}
      request={(api) => api.hostOperations.start.mutate}
      input={{ ...target, ...consent, version }}
      refresh={refreshHosts}
      errorTitle="Failed to start the operation"
      onClose={onClose}
    >
      <p>{effect}</p>
      {content}
    </ConfirmDialog>
  );
};
