import { useQuery } from '@tanstack/react-query';
import { Trash2 } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { FailureNotice } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { LIVE } from '../../lib/query-options';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import type { Host } from './join-hosts';

type RemoveHostDialogProps = { readonly host: Host; readonly extraButtons: ReactNode; readonly onClose: () => void };

/** Shows the plan of a removal. The user types the host's name only if VMs, backups or images are abandoned. */
export const RemoveHostDialog = ({ host: { name }, extraButtons, onClose }: RemoveHostDialogProps) => {
  const { data: plan, error } = useQuery(useTRPC().hosts.planRemoval.queryOptions({ name }, { ...LIVE, gcTime: 0 }));
  const [force, setForce] = useState(false);
  const isPossible = plan?.blockers.length === 0;
  const losesData = isPossible && plan.losses.length > 0;
  const getDisabledReason = (): string | null => {
    if (!isPossible) return plan ? 'The safety check has not passed.' : 'The safety check has no result yet.';
    return plan.needsForce && !force ? 'Accept the reduced failure tolerance first.' : null;
  };
  return (
    <ConfirmDialog
      title={`Remove ${name}?`}
      name={losesData ? name : null}
      verb="Remove host"
      icon={Trash2}
      rule="admin"
      extraButtons={extraButtons}
      disabledReason={getDisabledReason()}
      request={(api) => api.hosts.remove.mutate}
      input={{ name, force, ...(losesData && { confirm: name }) }}
      refresh="compute"
      errorTitle={`Failed to remove ${name}`}
      onDone={() => {
        onClose();
        navigate(pageLink('/hosts'));
      }}
      onClose={onClose}
    >
      {error && <FailureNotice failure={toApiFailure(error)} errorTitle="The safety check failed" />}
      {!plan && !error && <Skeleton className="h-16 w-full" />}
      {plan?.blockers.map((text) => (
        <Notice key={text} tone="warning" title={text} />
      ))}
      {isPossible && <Consequences lines={plan.consequences} />}
      {losesData && (
        <Notice tone="critical" title={plan.losses.join(' ')}>
          <p>The VMs leave the cluster, HA VMs are powered off, and the backups become inaccessible.</p>
        </Notice>
      )}
      {isPossible && plan.needsForce && (
        <Checkbox checked={force} onChange={setForce}>
          <span className="font-medium">Accept the reduced failure tolerance</span>
        </Checkbox>
      )}
    </ConfirmDialog>
  );
};
