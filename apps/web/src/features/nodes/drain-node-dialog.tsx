'use client';

import type { DrainedVm, Node } from '@quorate/core/api/nodes';
import { type DowntimeConsent, listDowntime, listUnconfirmed } from '@quorate/core/vms/downtime';
import { useQuery } from '@tanstack/react-query';
import { Wrench } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { MigrationPlan } from '../../components/migration-plan';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatList, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';

/** A plan queries the nodes about every VM. */
const PLAN_POLL_MS = 10_000;

/** The VMs that keep the node in use after the jobs of a drain have finished. */
const listRemaining = (vms: readonly DrainedVm[]): DrainedVm[] =>
  vms.filter(({ method, isBusy, isRunning }) => (isBusy ? method !== 'leaving' : method === 'stay' && isRunning));

/** Shows the plan of a drain and starts the drain. A VM whose downtime the user has not accepted stays on the node. */
export const DrainNodeDialog = ({ node, onClose }: { readonly node: Node; readonly onClose: () => void }) => {
  const { name } = node.metadata;
  const plan = useQuery(useTRPC().nodes.planDrain.queryOptions({ name }, { refetchInterval: PLAN_POLL_MS, gcTime: 0 }));
  // The consent covers the plan that the user saw. More downtime in a later plan clears the checkbox.
  const [consent, setConsent] = useState<DowntimeConsent[]>([]);
  const [remaining, setRemaining] = useState<RemainingProps['vms'] | null>(null);
  if (remaining) return <RemainingVmsDialog name={name} vms={remaining} onClose={onClose} />;
  const vms = plan.data?.vms ?? [];
  const downtime = listDowntime(vms);
  const isAccepted = listUnconfirmed(vms, consent).length === 0;
  return (
    <ConfirmDialog
      title={`Drain ${name}?`}
      verb="Drain node"
      icon={Wrench}
      variant="primary"
      rule="operator"
      request={(api) => api.nodes.drain.mutate}
      input={{ name, liveOnly: true, confirmed: isAccepted ? downtime : [] }}
      refresh="compute"
      errorTitle="Failed to drain the node"
      onDone={(result) =>
        listRemaining(result.vms).length === 0 ? onClose() : setRemaining(listRemaining(result.vms))
      }
      onClose={onClose}
    >
      <p>No new VMs are placed on the node until you uncordon it.</p>
      {plan.isPending && <Skeleton className="h-16 w-full" />}
      {plan.error && <FailureNotice failure={toApiFailure(plan.error)} errorTitle="Failed to plan the drain" />}
      {vms.length > 0 && <MigrationPlan vms={vms} />}
      {downtime.length > 0 && (
        <Checkbox checked={isAccepted} onChange={(checked) => setConsent(checked ? downtime : [])}>
          <span className="font-medium">Accept the downtime of {formatPlural(downtime.length, 'VM')}</span>
          <span className="block text-soft">
            Otherwise, these VMs keep running on the node: {formatList(downtime.map((vm) => vm.name))}.
          </span>
        </Checkbox>
      )}
    </ConfirmDialog>
  );
};

type RemainingProps = { readonly name: string; readonly vms: readonly DrainedVm[]; readonly onClose: () => void };

const RemainingVmsDialog = ({ name, vms, onClose }: RemainingProps) => (
  <Dialog
    open
    title={`VMs remain on ${name}`}
    description="The node is in maintenance mode. Drain it again before you reboot its host."
    onClose={onClose}
    footer={<Button onClick={onClose}>Done</Button>}
  >
    <MigrationPlan
      vms={vms.map((vm) =>
        vm.isBusy ? { ...vm, to: null, method: 'stay', reason: 'another operation is in progress' } : vm,
      )}
    />
  </Dialog>
);
