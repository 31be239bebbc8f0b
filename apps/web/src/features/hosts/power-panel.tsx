'use client';

import { BMC_PROTOCOLS, type Bmc, type PowerAction } from '@quorate/core/api/host-bmc';
import { formatAddress } from '@quorate/core/text/address';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Power } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice, ReadFailure } from '../../components/failure-notice';
import { Help } from '../../components/help';
import { usePageContext } from '../../components/page-context';
import { useOperations } from '../../components/tasks/task-queries';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { capitalize, capitalizeSentence } from '../../lib/format';
import { derivedQueryKey, LIVE_SLOW } from '../../lib/query-options';
import { useApiMutation } from '../../lib/use-api-mutation';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { WarningText } from '../../ui/warning-text';
import { type Host, isHostDown } from './join-hosts';
import { BmcDialog, DeleteBmcDialog, POWER_VERBS, PowerDialog } from './power-dialogs';

/** The tab of a host that shows its BMC and its power state. Only administrators may render it. */
export const PowerPanel = ({ host }: { readonly host: Host }) => {
  const { name } = host;
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const { data, error } = useQuery(trpc.hostBmcs.get.queryOptions({ name }, LIVE_SLOW));
  const [dialog, setDialog] = useState<PowerAction | 'edit' | 'delete' | null>(null);
  const test = useApiMutation({
    run: (input: { name: string }, idempotency) => api.hostBmcs.test.mutate(input, idempotency),
    onSettled: () => queryClient.invalidateQueries(trpc.hostBmcs.get.pathFilter()),
  });
  const close = (): void => setDialog(null);
  const bmc = data?.bmc ?? null;
  const renderButton = (target: typeof dialog, label: string) => (
    <Button key={target} size="small" disabledReason={disabledReason} onClick={() => setDialog(target)}>
      {label}…
    </Button>
  );
  const actions = bmc ? (
    <>
      {(['on', 'off', 'cycle'] as const).map((action) => renderButton(action, POWER_VERBS[action]))}
      <ActionMenu
        name="the BMC"
        actions={[
          { label: 'Test', disabledReason, onSelect: () => test.mutate({ name }) },
          { label: 'Edit…', disabledReason, onSelect: () => setDialog('edit') },
          { label: 'Delete…', disabledReason, isDanger: true, onSelect: () => setDialog('delete') },
        ]}
      />
    </>
  ) : (
    data && renderButton('edit', 'Add BMC')
  );
  return (
    <>
      <ReadFailure error={error} subject="The BMC" hasStaleData={data !== undefined} />
      {test.failure && <FailureNotice failure={test.failure} errorTitle="Failed to test the BMC" />}
      <Panel
        title="Power control"
        note={<Help topic="power control" to="guides/hosts#power-control" />}
        actions={actions}
      >
        {!data && !error && <Skeleton className="h-16" />}
        {data?.bmc === null && (
          <Empty icon={Power} title="This host has no BMC">
            <p>Add its IPMI or Redfish login to power the host on and off from here.</p>
          </Empty>
        )}
        {bmc && <BmcFacts bmc={bmc} isDown={isHostDown(host)} isTesting={test.isPending} />}
      </Panel>
      {dialog === 'edit' && <BmcDialog name={name} bmc={bmc} onClose={close} />}
      {dialog === 'delete' && <DeleteBmcDialog name={name} onClose={close} />}
      {dialog && dialog !== 'edit' && dialog !== 'delete' && (
        <PowerDialog name={name} action={dialog} onClose={close} />
      )}
    </>
  );
};

type FactsProps = { readonly bmc: Bmc; readonly isDown: boolean; readonly isTesting: boolean };

const BmcFacts = ({ bmc, isDown, isTesting }: FactsProps) => {
  const { name, checkedAt } = bmc;
  const api = useApi();
  const tasks = useOperations().flatMap(({ subject, id, state }) => (subject?.name === name ? `${id} ${state}` : []));
  // Each query logs in to the BMC, so it is repeated only when the state is likely to have changed.
  const power = useQuery({
    queryKey: derivedQueryKey(useTRPC().hostBmcs.getPower.pathKey(), { name, isDown, checkedAt, tasks }),
    queryFn: () => api.hostBmcs.getPower.query({ name }),
    retry: false,
    gcTime: 0,
  });
  const state = power.error ? 'unknown' : power.data?.power;
  const problem = bmc.problem ?? power.error?.message;
  return (
    <div className="flex flex-col gap-3">
      <dl className="grid grid-cols-2 gap-4 wrap-anywhere md:grid-cols-3">
        <Fact name="Power">
          <span role="status">
            {state ? (
              <StatusLabel tone={state === 'on' ? 'ok' : 'warning'}>{capitalize(state)}</StatusLabel>
            ) : (
              'Reading…'
            )}
          </span>
        </Fact>
        <Fact name={`${BMC_PROTOCOLS[bmc.protocol].label} address`}>
          {formatAddress({ host: bmc.address, port: bmc.port })}
          {bmc.insecure && ', with any certificate'}
        </Fact>
        <Fact name="Username">{bmc.username}</Fact>
        <Fact name="Identity">
          <StatusLabel tone={bmc.isVerified ? 'ok' : 'warning'}>
            {bmc.isVerified ? 'Verified' : 'Not verified'}
          </StatusLabel>
        </Fact>
        <Fact name="Automatic power cycle">{bmc.autoPowerCycle ? 'On' : 'Off'}</Fact>
        <Fact name="Last test">
          {isTesting ? 'Testing…' : bmc.problem ? 'Failed ' : 'Passed '}
          {!isTesting && <RelativeTime at={checkedAt} />}
        </Fact>
      </dl>
      {!bmc.isVerified && (
        <WarningText>The BMC may belong to another server, so it is never used automatically.</WarningText>
      )}
      {problem && <WarningText>{capitalizeSentence(problem)}</WarningText>}
    </div>
  );
};
