'use client';

import type { Node } from '@quorate/core/api/nodes';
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
import { LIVE } from '../../lib/query-options';
import { Checkbox } from '../../ui/checkbox';
import { Skeleton } from '../../ui/skeleton';

/** Shows the plan of a drain and starts the drain. A VM whose downtime the user has not accepted stays on the node. */
export const DrainNodeDialog = ({ node, onClose }: { readonly node: Node; readonly onClose: () => void }) => {
  const { name } = node.metadata;
  const plan = useQuery(useTRPC().nodes.planDrain.queryOptions({ name }, { ...LIVE, gcTime: 0 }));
  // The consent covers the plan that the user saw. More downtime in a later plan clears the checkbox.
  const [consent, setConsent] = useState<DowntimeConsent[]>([]);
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
      onClose={onClose}
    >
      <p>No new VMs are placed on the node until you uncordon it. The task log shows the progress of the drain.</p>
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
