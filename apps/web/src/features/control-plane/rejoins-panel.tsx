import type { Rejoin } from '@quorate/core/api/rejoins';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Ban, LogIn } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { formatPlural } from '../../lib/format';
import { LIVE } from '../../lib/query-options';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { describeRejoin } from './describe-rejoin';

const rejoinsQuery = (trpc: Trpc) => trpc.cluster.rejoins.queryOptions(undefined, LIVE);

/**
 * Lists the requests to rejoin the cluster, with buttons to approve or deny them. Renders nothing if there are no
 * requests.
 */
export const RejoinsPanel = ({ disabledReason }: { readonly disabledReason: string | null }) => {
  const { data } = useQuery(rejoinsQuery(useTRPC()));
  const rejoins = data?.rejoins ?? [];
  if (rejoins.length === 0) return null;
  return (
    <Panel title="Rejoin requests" note={formatPlural(rejoins.length, 'replica')} flush>
      <ul aria-label="Rejoin requests" className="flex flex-col divide-y divide-line">
        {rejoins.map((rejoin) => (
          <RejoinItem key={rejoin.name} rejoin={rejoin} disabledReason={disabledReason} />
        ))}
      </ul>
    </Panel>
  );
};

const RejoinItem = ({
  rejoin,
  disabledReason,
}: {
  readonly rejoin: Rejoin;
  readonly disabledReason: string | null;
}) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const onSettled = () => queryClient.invalidateQueries(trpc.cluster.rejoins.queryFilter());
  const approve = useApiMutation({
    run: api.cluster.approveRejoin.mutate,
    onSettled,
  });
  const deny = useApiMutation({
    run: api.cluster.denyRejoin.mutate,
    onSettled,
  });
  const { name, state, requestedAt } = rejoin;
  const description = describeRejoin(rejoin);
  const failure = approve.failure ?? deny.failure;
  return (
    <li aria-label={name} className="flex flex-col gap-3 p-4">
      <div className="flex flex-wrap items-start gap-x-4 gap-y-3">
        <div className="flex min-w-0 grow basis-72 flex-col gap-1">
          <p className="flex flex-wrap items-baseline gap-x-3">
            <span className="font-medium wrap-anywhere">{name}</span>
            <StatusLabel tone={description.tone} pill>
              {description.label}
            </StatusLabel>
            <span className="text-xs text-faint">
              requested <TimeText at={requestedAt} />
            </span>
          </p>
          <p className="max-w-prose text-soft">{description.message}</p>
        </div>
        <div className="flex flex-wrap gap-2">
          {state !== 'refused' && (
            <Button
              size="small"
              variant="quiet-danger"
              icon={Ban}
              busy={deny.isPending}
              disabledReason={disabledReason}
              onClick={() => deny.mutate({ name })}
            >
              Deny
            </Button>
          )}
          {state !== 'approved' && (
            <Button
              size="small"
              variant="primary"
              icon={LogIn}
              busy={approve.isPending}
              disabledReason={disabledReasonFor('admission')}
              onClick={() => approve.mutate({ name })}
            >
              Approve
            </Button>
          )}
        </div>
      </div>
      {failure && <FailureNotice failure={failure} errorTitle="Failed to approve or deny the rejoin request" />}
    </li>
  );
};
