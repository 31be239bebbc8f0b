import { type DowntimeConsent, listDowntime, listUnconfirmed } from '@quorate/core/vms/downtime';
import { useQuery } from '@tanstack/react-query';
import { Wrench } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { MigrationPlan } from '../../components/migration-plan';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useComputeMutation } from '../../lib/compute-queries';
import { formatList, formatPlural } from '../../lib/format';
import { LIVE } from '../../lib/query-options';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Skeleton } from '../../ui/skeleton';

/**
 * Drains or cordons a host, without the safety checks and the return of a maintenance. A VM whose downtime the user has
 * not accepted stays on the host.
 */
export const MoveVmsDialog = ({ name, onClose }: { readonly name: string; readonly onClose: () => void }) => {
  const api = useApi();
  const cordon = useComputeMutation({
    run: (input: { name: string }, idempotency) => api.nodes.cordon.mutate(input, idempotency),
    onSuccess: onClose,
  });
  const plan = useQuery(useTRPC().nodes.planDrain.queryOptions({ name }, { ...LIVE, gcTime: 0 }));
  // The consent covers the plan that the user saw. More downtime in a later plan clears the checkbox.
  const [consent, setConsent] = useState<DowntimeConsent[]>([]);
  const vms = plan.data?.vms ?? [];
  const downtime = listDowntime(vms);
  const isAccepted = listUnconfirmed(vms, consent).length === 0;
  return (
    <ConfirmDialog
      title={`Move the VMs of ${name}?`}
      verb="Move VMs"
      extraButtons={
        <Button busy={cordon.isPending} onClick={() => cordon.mutate({ name })}>
          Only block new VMs
        </Button>
      }
      icon={Wrench}
      variant="primary"
      rule="operator"
      request={() => api.nodes.drain.mutate}
      input={{ name, liveOnly: true, confirmed: isAccepted ? downtime : [] }}
      refresh="compute"
      errorTitle="Failed to move the VMs"
      onClose={onClose}
    >
      <p>The host gets no new VMs until you end its maintenance. The VMs do not return automatically.</p>
      {cordon.failure && <FailureNotice failure={cordon.failure} errorTitle="Failed to block new VMs" />}
      {plan.isPending && <Skeleton className="h-16 w-full" />}
      {plan.error && <FailureNotice failure={toApiFailure(plan.error)} errorTitle="Failed to plan the migrations" />}
      {vms.length > 0 && <MigrationPlan vms={vms} />}
      {downtime.length > 0 && (
        <Checkbox checked={isAccepted} onChange={(checked) => setConsent(checked ? downtime : [])}>
          <span className="font-medium">Accept the downtime of {formatPlural(downtime.length, 'VM')}</span>
          <span className="block text-soft">
            Otherwise, these VMs keep running on the host: {formatList(downtime.map((vm) => vm.name))}.
          </span>
        </Checkbox>
      )}
    </ConfirmDialog>
  );
};
