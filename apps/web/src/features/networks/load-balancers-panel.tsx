// The list of load balancers, and the drawer with the addresses and backends of one load balancer.

import { countBackends, describeHealthCheck, type LoadBalancer } from '@quorate/core/api/load-balancers';
import { PROXY_SOURCE } from '@quorate/core/networks/connection-explanation';
import { getEnforcementWarning } from '@quorate/core/networks/enforcement';
import { getNetworkDomain } from '@quorate/core/networks/overlay';
import { Monitor, Split } from 'lucide-react';
import { CellLine, CellWarning, MetadataMark } from '../../components/cell-parts';
import { LINK_CLASSES, VmLink } from '../../components/compute-components';
import { DeleteResourceDialog } from '../../components/delete-resource-dialog';
import { Help } from '../../components/help';
import { HostLink } from '../../components/host-link';
import { ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { connectionCheckPath, networkPath } from '../../components/network-display';
import { PageLink } from '../../components/page-link';
import { CreateInProject } from '../../components/project-components';
import { useLoadBalancers } from '../../lib/compute-queries';
import { capitalizeSentence } from '../../lib/format';
import { ProjectScope } from '../../lib/project-context';
import { findResource } from '../../lib/resources';
import { useOpenDialog, useQueryParams } from '../../lib/use-query-params';
import { CopyButton } from '../../ui/copy-button';
import { type Column, DataTable } from '../../ui/data-table';
import { Drawer } from '../../ui/drawer';
import { Empty } from '../../ui/empty';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { WarningText } from '../../ui/warning-text';
import { LoadBalancerDialog } from './load-balancer-dialog';
import {
  CreateButton,
  EditMenu,
  matchesResource,
  type OpenDialog,
  SelectorLink,
  useShowMore,
} from './network-components';

const STATE_TONES = { pending: 'neutral', healthy: 'ok', degraded: 'warning', unavailable: 'critical' } as const;
const HEALTH_TONES = { up: 'ok', down: 'critical', unknown: 'neutral', isolated: 'info' } as const;
const VISIBLE_BACKENDS = 25;
const VISIBLE_ENDPOINTS = 4;

export const BalancerState = ({ state }: Pick<LoadBalancer['status'], 'state'>) => (
  <StatusLabel tone={STATE_TONES[state]}>{state}</StatusLabel>
);

const COLUMNS: readonly Column<LoadBalancer>[] = [
  {
    header: 'Name',
    cell: (balancer) => <BalancerName balancer={balancer} />,
    sortValue: ({ metadata }) => metadata.fullName,
  },
  {
    header: 'State',
    cell: ({ status: { state, message } }) => (
      <CellLine>
        <BalancerState state={state} />
        {state !== 'healthy' && <CellWarning text={capitalizeSentence(message)} />}
      </CellLine>
    ),
    sortValue: ({ status }) => status.state,
  },
  {
    header: 'Backends',
    cell: ({ status: { backends } }) => (
      <>
        {countBackends(backends).up} of {countBackends(backends).total} up
      </>
    ),
    sortValue: ({ status }) => countBackends(status.backends).up,
  },
  {
    header: 'Network',
    cell: ({ spec }) => (
      <PageLink href={networkPath(spec.network)} className={LINK_CLASSES}>
        {spec.network}
      </PageLink>
    ),
    sortValue: ({ spec }) => spec.network,
  },
  {
    header: 'Address',
    cell: ({ spec, status }) => `${status.address}:${spec.port}`,
    sortValue: ({ status }) => status.address,
  },
  {
    header: 'Published port',
    cell: ({ spec }) => spec.published?.port ?? <span className="text-faint">none</span>,
    sortValue: ({ spec }) => spec.published?.port,
  },
];

/** Lists the load balancers. `?name=` opens the details of one. */
export const LoadBalancersPanel = () => {
  const query = useLoadBalancers();
  const search = useSearch();
  const [params, updateQuery] = useQueryParams();
  const [dialog, setDialog] = useOpenDialog<OpenDialog<LoadBalancer>>({ action: 'create' });
  const onClose = (): void => setDialog(null);
  const all = query.data?.items ?? [];
  const balancers = all.filter(({ metadata, spec, status: { address, backends } }) =>
    matchesResource(search, metadata, [spec.network, spec.selector, address, ...backends.map(({ vm }) => vm)]),
  );
  const selected = findResource(all, params.get('name'));
  const warning = selected && getEnforcementWarning(selected.status);
  const empty = <Empty icon={Split} title="No load balancers" />;
  return (
    <Panel
      title="Load balancers"
      note={
        <Help
          topic="load balancers"
          text="A load balancer makes the VMs with a label reachable under one name and port."
          to="guides/vm-load-balancers"
        />
      }
      actions={<CreateButton kind="loadBalancers" onClick={() => setDialog({ action: 'create' })} />}
      flush
    >
      <ListSearch itemsName="load balancers" placeholder="Name, label, network, address or VM" />
      <ListState
        query={query}
        subject="The load balancers"
        isEmpty={balancers.length === 0}
        empty={search === '' ? empty : <NothingFound search={search} />}
      >
        <DataTable
          label="Load balancers"
          rows={balancers}
          getRowId={({ metadata }) => metadata.fullName}
          columns={COLUMNS}
          actions={(balancer) => <EditMenu item={balancer} onOpen={setDialog} />}
        />
      </ListState>
      {selected && (
        <Drawer
          open
          title={`Load balancer ${selected.metadata.fullName}`}
          description={<BalancerState state={selected.status.state} />}
          onClose={() => updateQuery({ name: null })}
        >
          {selected.status.message && <p className="wrap-anywhere">{capitalizeSentence(selected.status.message)}</p>}
          {warning && <WarningText>{warning}</WarningText>}
          <BalancerFacts balancer={selected} />
          <BackendsPanel backends={selected.status.backends} />
        </Drawer>
      )}
      {dialog?.action === 'create' && (
        <CreateInProject onClose={onClose}>
          <LoadBalancerDialog balancer={null} onClose={onClose} />
        </CreateInProject>
      )}
      {dialog?.action === 'edit' && (
        <ProjectScope value={dialog.item.metadata.project}>
          <LoadBalancerDialog balancer={dialog.item} onClose={onClose} />
        </ProjectScope>
      )}
      {dialog?.action === 'delete' && (
        <DeleteResourceDialog kind="loadBalancers" name={dialog.item.metadata.fullName} onClose={onClose}>
          Clients can no longer connect to the load balancer's name, address or published port. The backend VMs keep
          running.
        </DeleteResourceDialog>
      )}
    </Panel>
  );
};

const BalancerName = ({ balancer: { metadata, status } }: { readonly balancer: LoadBalancer }) => {
  const [, updateQuery] = useQueryParams();
  return (
    <CellLine>
      <button
        type="button"
        className={`-my-0.5 py-0.5 text-left ${LINK_CLASSES}`}
        onClick={() => updateQuery({ name: metadata.fullName })}
      >
        {metadata.fullName}
      </button>
      <MetadataMark metadata={metadata} />
      <CellWarning text={getEnforcementWarning(status)} />
    </CellLine>
  );
};

const BalancerFacts = ({ balancer: { metadata, spec, status } }: { readonly balancer: LoadBalancer }) => {
  const { address, node, endpoints } = status;
  const { visible, moreButton } = useShowMore(endpoints, VISIBLE_ENDPOINTS, 'addresses');
  return (
    <dl className="grid grid-cols-2 gap-4 wrap-anywhere">
      <Fact name={`Addresses in network ${spec.network}`} wide>
        <Endpoint text={`${metadata.name}.${getNetworkDomain(spec.network)}:${spec.port}`} />
        <Endpoint text={`${address}:${spec.port}`} />
      </Fact>
      <Fact name="Published addresses" wide>
        {endpoints.length === 0 && 'None'}
        {visible.map((endpoint) => (
          <Endpoint key={endpoint} text={endpoint} />
        ))}
        {moreButton}
      </Fact>
      {spec.published && (
        <Fact name="Allowed sources">{spec.published.allowedSources.join(', ') || 'All clients'}</Fact>
      )}
      <Fact name="Host of the internal address">{node ?? 'None'}</Fact>
      <Fact name="Backend selector">
        <SelectorLink selector={spec.selector} />
      </Fact>
      <Fact name="Health check">{describeHealthCheck(spec.healthCheck)}</Fact>
      {spec.proxyProtocol && <Fact name="PROXY protocol">Version 2</Fact>}
    </dl>
  );
};

const Endpoint = ({ text }: { readonly text: string }) => (
  <span className="flex items-center gap-1 font-mono text-xs">
    {text}
    <CopyButton text={text} description={text} />
  </span>
);

const BackendsPanel = ({ backends }: Pick<LoadBalancer['status'], 'backends'>) => {
  const failedFirst = backends.toSorted((a, b) => Number(a.health === 'up') - Number(b.health === 'up'));
  const { visible, moreButton } = useShowMore(failedFirst, VISIBLE_BACKENDS, 'backends');
  if (backends.length === 0) return <Empty icon={Monitor} title="No VM in the network matches the selector" />;
  return (
    <Panel title="Backends" flush>
      <DataTable
        label="Backends"
        rows={failedFirst}
        getRowId={({ vm }) => vm}
        columns={[
          { header: 'VM', cell: ({ vm }) => <VmLink name={vm} />, sortValue: ({ vm }) => vm },
          {
            header: 'Health',
            cell: ({ vm, port, health, detail }) => (
              <>
                <StatusLabel tone={HEALTH_TONES[health]}>{health}</StatusLabel>
                <span className="block text-xs text-soft">{detail}</span>
                {health === 'down' && (
                  <PageLink
                    href={connectionCheckPath({ from: PROXY_SOURCE, to: vm, port: String(port) })}
                    className={`text-xs ${LINK_CLASSES}`}
                  >
                    Check the firewall rules
                  </PageLink>
                )}
              </>
            ),
            sortValue: ({ health }) => health,
          },
          { header: 'Host', cell: ({ node }) => <HostLink name={node} />, sortValue: ({ node }) => node },
          { header: 'Address', cell: ({ address, port }) => `${address}:${port}`, sortValue: ({ address }) => address },
        ]}
        limit={visible.length}
      />
      {moreButton}
    </Panel>
  );
};
