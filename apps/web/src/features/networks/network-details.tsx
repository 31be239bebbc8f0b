import type { Network, NetworkTopology } from '@quorate/core/api/networks';
import { getEnforcementWarning } from '@quorate/core/networks/enforcement';
import { NO_RULES } from '@quorate/core/networks/network-rules';
import { formatForward } from '@quorate/core/vms/forward';
import { useQuery } from '@tanstack/react-query';
import { VmLink } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { Help } from '../../components/help';
import { HostLink } from '../../components/host-link';
import { useTRPC } from '../../lib/api-context';
import { LIVE } from '../../lib/query-options';
import { useQueryParams } from '../../lib/use-query-params';
import { type Column, DataTable } from '../../ui/data-table';
import { Fact } from '../../ui/fact';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { WarningText } from '../../ui/warning-text';
import { useShowMore } from './network-components';
import { NETWORK_TYPE_DESCRIPTIONS } from './network-dialogs';
import { NetworkDrawing } from './network-drawing';
import { planDrawing } from './plan-drawing';

const VISIBLE_ROWS = 25;

/** Shows one network's drawing, settings and VMs. The query parameters `vm` and `backends` filter the VMs. */
export const NetworkDetails = ({ name }: { readonly name: string }) => {
  const query = useQuery(useTRPC().networks.topology.queryOptions({ name }, LIVE));
  return (
    <>
      {query.isPending && <Skeleton className="h-64" />}
      <ReadFailure error={query.error} subject="The network" hasStaleData={query.data !== undefined} />
      {query.data && <TopologyPanels topology={query.data} />}
    </>
  );
};

const TopologyPanels = ({ topology }: { readonly topology: NetworkTopology }) => {
  const [params, updateQuery] = useQueryParams();
  const filter = { search: params.get('vm') ?? '', balancer: params.get('backends') };
  const { nodes, vms } = planDrawing(topology, filter);
  const { network } = topology;
  return (
    <>
      <Panel
        title={`Network ${network.metadata.fullName}`}
        note={
          <Help topic="this network" text={NETWORK_TYPE_DESCRIPTIONS[network.spec.type]} to="guides/vm-networking" />
        }
        flush
      >
        <div className="px-4 py-3 sm:max-w-104">
          <FilterField
            type="search"
            label="Filter VMs"
            placeholder="Name, host, IP address or MAC"
            value={filter.search}
            onValue={(vm) => updateQuery({ vm })}
          />
        </div>
        <NetworkDrawing
          topology={topology}
          nodes={nodes}
          selectedBalancer={filter.balancer}
          onSelectBalancer={(backends) => updateQuery({ backends })}
        />
        <NetworkFacts network={network} />
      </Panel>
      {vms.length > 0 && <AddressPanel name={network.metadata.fullName} vms={vms} />}
    </>
  );
};

const NetworkFacts = ({ network }: { readonly network: Network }) => {
  const warning = getEnforcementWarning(network.status);
  const facts = {
    Gateway: network.status.gateway,
    'DNS domain': network.status.domain,
    'DNS servers': (network.status.dns ?? network.spec.dns).join(', '),
    'Search domains': network.spec.searchDomains?.join(', '),
    'Address range': network.spec.range && `${network.spec.range.first} to ${network.spec.range.last}`,
    VLAN: network.spec.vlan,
    MTU: network.status.mtu ?? network.spec.mtu,
  };
  return (
    <dl className="grid grid-cols-2 gap-4 p-4 wrap-anywhere sm:grid-cols-4 xl:grid-cols-6">
      {Object.entries(facts)
        .filter(([, value]) => value)
        .map(([name, value]) => (
          <Fact key={name} name={name}>
            {value}
          </Fact>
        ))}
      <Fact name="Traffic rules" wide>
        {describeRules(network)}
        {warning && <WarningText>{warning}</WarningText>}
      </Fact>
    </dl>
  );
};

const describeRules = ({ spec: { type, rules = NO_RULES } }: Network): string => {
  const { allow, deny } = rules;
  if (type === 'bridge')
    return 'Guests can reach the management ports, unless their NICs apply security groups that restrict outbound traffic.';
  return [
    'Blocked by default: management ports, object store.',
    ...(allow.length > 0 ? [`Allowed: ${allow.join(', ')}.`] : []),
    ...(deny.length > 0 ? [`Denied: ${deny.join(', ')}.`] : []),
  ].join(' ');
};

const renderAddress = (text: string | null | undefined) => <span className="font-mono text-xs">{text || '–'}</span>;

const ADDRESS_COLUMNS: readonly Column<Network['status']['vms'][number]>[] = [
  { header: 'VM', cell: ({ name }) => <VmLink name={name} />, sortValue: ({ name }) => name },
  { header: 'Host', cell: ({ node }) => <HostLink name={node} />, sortValue: ({ node }) => node },
  { header: 'IPv4 address', cell: ({ address }) => renderAddress(address), sortValue: ({ address }) => address },
  {
    header: 'IPv6 address',
    cell: ({ ipv6Address }) => renderAddress(ipv6Address),
    sortValue: ({ ipv6Address }) => ipv6Address,
  },
  { header: 'MAC', cell: ({ mac }) => renderAddress(mac), sortValue: ({ mac }) => mac },
  {
    header: 'Port forwarding',
    cell: ({ forwards }) => renderAddress(forwards.map((forward) => formatForward(forward)).join(', ')),
  },
];

const AddressPanel = ({ name, vms }: { readonly name: string; readonly vms: Network['status']['vms'] }) => {
  const { visible, moreButton } = useShowMore(vms, VISIBLE_ROWS, 'addresses');
  return (
    <Panel title="Addresses" flush>
      <DataTable
        label={`VMs on network ${name}`}
        isWide
        rows={vms}
        getRowId={({ mac }) => mac}
        columns={ADDRESS_COLUMNS}
        limit={visible.length}
        rowProps={() => ({ className: 'whitespace-nowrap' })}
      />
      {moreButton}
    </Panel>
  );
};
