import { isTaskOpen } from '@quorate/core/api/tasks';
import { findInterface, type HostInterface, listGateways } from '@quorate/core/hosts/network/config';
import { findNetworkProblems } from '@quorate/core/hosts/network/drift';
import { getInterfaceSettings, removeInterface } from '@quorate/core/hosts/network/edit';
import {
  type HostLink,
  type HostNetworkReport,
  isTrialOpen,
  type NetworkTrial,
} from '@quorate/core/hosts/network/report';
import { describeLinkRole, formatLinkSpeed, LINK_STATES, REVERT_CAUSES } from '@quorate/core/hosts/network/text';
import { useQuery } from '@tanstack/react-query';
import { Plus } from 'lucide-react';
import { useState } from 'react';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { Help } from '../../components/help';
import { usePageContext } from '../../components/page-context';
import { TaskCard } from '../../components/tasks/task-details';
import { useOperations } from '../../components/tasks/task-queries';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { capitalize, capitalizeSentence } from '../../lib/format';
import { LIVE_FAST } from '../../lib/query-options';
import { useApiMutation } from '../../lib/use-api-mutation';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { InterfaceDialog } from './interface-dialog';
import { ManagedHost } from './managed-host';
import { ApplyNetworkDialog } from './network-preview';

type NetworkProps = { readonly host: string; readonly network: HostNetworkReport; readonly problem: string | null };
type Editor = { readonly network: HostNetworkReport; readonly original: HostInterface | null };

const TYPE_LABELS = { ethernet: 'NIC', bond: 'Bond', vlan: 'VLAN', bridge: 'Bridge' } as const;
const STATE_TONES = { up: 'ok', 'no-carrier': 'warning', down: 'neutral' } as const;

const listColumns = ({ config }: HostNetworkReport): Column<HostLink>[] => [
  {
    header: 'Name',
    cell: ({ name, macAddress, driver }) => (
      <>
        {name}
        <span className="block text-xs font-normal text-soft">{[macAddress, driver].filter(Boolean).join(', ')}</span>
      </>
    ),
  },
  {
    header: 'Type',
    cell: (link) => (
      <>
        {TYPE_LABELS[link.type]}
        <span className="block text-xs text-soft">{describeLinkRole(link)}</span>
      </>
    ),
  },
  {
    header: 'Link',
    cell: ({ state }) => <StatusLabel tone={STATE_TONES[state]}>{capitalize(LINK_STATES[state])}</StatusLabel>,
  },
  { header: 'Speed', cell: (link) => formatLinkSpeed(link) ?? '–' },
  { header: 'MTU', cell: ({ mtu }) => mtu },
  {
    header: 'Addresses',
    cell: ({ addresses, dynamicAddresses }) =>
      addresses.map((cidr) => (dynamicAddresses.includes(cidr) ? `${cidr} (dynamic)` : cidr)).join(', ') || '–',
  },
  { header: 'Managed', cell: ({ name }) => (findInterface(config, name) ? 'Yes' : 'No') },
];

/** The tab of a host that shows and changes its network interfaces. */
export const HostNetworkPanel = ({ name }: { readonly name: string }) => (
  <ManagedHost
    name={name}
    renderReadOnly={(problem, network) => <HostNetwork host={name} network={network} problem={problem} />}
  >
    {({ network }, problem) => <HostNetwork key={name} host={name} network={network} problem={problem} />}
  </ManagedHost>
);

const HostNetwork = ({ host, network, problem }: NetworkProps) => {
  const api = useApi();
  const { trial, readOnly } = network;
  const [editor, setEditor] = useState<Editor | null>(null);
  const [startedId, setStartedId] = useState<string | null>(null);
  const taskId = trial !== null && isTrialOpen(trial) ? trial.id : startedId;
  const task = useOperations().find(({ id }) => id === taskId);
  const isChanging = taskId !== null && (isTrialOpen(trial) || task === undefined || isTaskOpen(task));
  useQuery(useTRPC().hosts.get.queryOptions({ name: host }, { enabled: isChanging, ...LIVE_FAST }));
  const removal = useApiMutation({
    run: (name: string, options) =>
      api.hostNetworks.plan.mutate(
        { name: host, config: removeInterface(network.config, name), baseRevision: network.revision },
        options,
      ),
  });
  const onStarted = (id: string): void => {
    setStartedId(id);
    setEditor(null);
    removal.reset();
  };
  const disabledReason =
    usePageContext().disabledReasonFor('admin') ??
    problem ??
    (readOnly.network && capitalizeSentence(readOnly.network)) ??
    (isChanging ? 'A network change is in progress.' : null);
  const renderMenu = ({ name, type }: HostLink) => {
    const { original, reason } = readSettings(network, name);
    const isManaged = findInterface(network.config, name) !== undefined;
    const actions = [
      { label: 'Edit…', disabledReason: disabledReason ?? reason, onSelect: () => setEditor({ network, original }) },
      {
        label: type === 'ethernet' ? 'Stop managing…' : 'Delete…',
        disabledReason: disabledReason ?? (isManaged ? null : 'Quorate does not manage this interface.'),
        isDanger: true,
        onSelect: () => removal.mutate(name),
      },
    ];
    return <ActionMenu name={name} actions={actions} />;
  };
  const create = () => setEditor({ network, original: null });
  return (
    <>
      {trial?.phase === 'pending' && trial.needsConfirmation ? (
        <ConfirmationNotice host={host} trial={trial} onDecided={setStartedId} />
      ) : (
        task && <TaskCard task={task} />
      )}
      {(problem === null || network.revision !== '') && (
        <NetworkNotices network={network} showsLastChange={taskId === null} />
      )}
      {removal.failure && <FailureNotice failure={removal.failure} errorTitle="The change is not possible" />}
      <Panel
        title="Interfaces"
        note={
          <Help
            topic="interfaces"
            text="Quorate changes only the interfaces that it manages. It manages an interface once you edit it."
            to="guides/host-networking"
          />
        }
        actions={
          <Button size="small" variant="primary" icon={Plus} disabledReason={disabledReason} onClick={create}>
            Create interface
          </Button>
        }
        flush
      >
        <DataTable
          label="Interfaces"
          rows={network.links}
          getRowId={({ name }) => name}
          columns={listColumns(network)}
          actions={renderMenu}
        />
      </Panel>
      <ServerFacts links={network.links} />
      {editor && <InterfaceDialog host={host} {...editor} onStarted={onStarted} onClose={() => setEditor(null)} />}
      {removal.data && <ApplyNetworkDialog plan={removal.data} onStarted={onStarted} onClose={removal.reset} />}
    </>
  );
};

/** `reason` says why an interface cannot be edited. */
const readSettings = (network: HostNetworkReport, name: string) => {
  try {
    return { original: getInterfaceSettings(network, name), reason: null };
  } catch (error) {
    return { original: null, reason: capitalizeSentence((error as Error).message) };
  }
};

const NetworkNotices = (props: { readonly network: HostNetworkReport; readonly showsLastChange: boolean }) => {
  const { readOnly, trial } = props.network;
  const problems = findNetworkProblems(props.network);
  return (
    <>
      {readOnly.network && (
        <Notice tone="info" title="The network of this host is read-only">
          <p>
            {capitalizeSentence(readOnly.network)}{' '}
            <DocumentLink to="guides/host-networking#requirements">Read the requirements</DocumentLink>
          </p>
        </Notice>
      )}
      {problems.length > 0 && (
        <Notice tone="warning" title="The network is degraded">
          {problems.join('; ')}.
        </Notice>
      )}
      {props.showsLastChange && trial?.revertCause && (
        <Notice tone="info" title={`The last change was reverted, because ${REVERT_CAUSES[trial.revertCause]}`} />
      )}
    </>
  );
};

type ConfirmationProps = {
  readonly host: string;
  readonly trial: NetworkTrial;
  readonly onDecided: (id: string) => void;
};

const ConfirmationNotice = ({ host, trial, onDecided }: ConfirmationProps) => {
  const api = useApi();
  const input = { name: host, id: trial.id };
  const decide = useApiMutation({
    run: (keeps: boolean, options) =>
      keeps ? api.hostNetworks.confirm.mutate(input, options) : api.hostNetworks.revert.mutate(input, options),
    onSuccess: () => onDecided(trial.id),
  });
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const common = { size: 'small', disabledReason, busy: decide.isPending } as const;
  return (
    <>
      <Notice tone="warning" role="alert" title="Confirm the network change">
        <p>
          No other host can verify this change. Unless you keep it, the host reverts it{' '}
          <RelativeTime at={trial.expiresAt} isDeadline />.
        </p>
        <div className="flex gap-2">
          <Button {...common} variant="primary" onClick={() => decide.mutate(true)}>
            Keep the change
          </Button>
          <Button {...common} onClick={() => decide.mutate(false)}>
            Revert now
          </Button>
        </div>
      </Notice>
      {decide.failure && <FailureNotice failure={decide.failure} errorTitle="The request failed" />}
    </>
  );
};

const ServerFacts = ({ links }: Pick<HostNetworkReport, 'links'>) => {
  const join = (select: (link: HostLink) => readonly string[], fallback: string) =>
    links.flatMap(select).join(', ') || fallback;
  return (
    <Panel title="Gateways, DNS and NTP" note="Edit the interface through which the host reaches these servers.">
      <dl className="grid grid-cols-2 gap-4 wrap-anywhere md:grid-cols-4">
        <Fact name="Gateways">{join(({ routes }) => listGateways(routes), 'None')}</Fact>
        <Fact name="DNS servers">{join(({ dns }) => dns, 'From DHCP or the system')}</Fact>
        <Fact name="Search domains">{join(({ searchDomains }) => searchDomains, 'From DHCP or the system')}</Fact>
        <Fact name="NTP servers">{join(({ ntp }) => ntp, 'From DHCP or the system')}</Fact>
      </dl>
    </Panel>
  );
};
