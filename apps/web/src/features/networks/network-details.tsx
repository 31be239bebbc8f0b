'use client';

import type { Network, NetworkTopology } from '@quorate/core/api/networks';
import { NO_RULES } from '@quorate/core/compute/network-rules';
import { useQuery } from '@tanstack/react-query';
import { ColumnHeads, formatForward, VmLink } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { POLL_MS } from '../../lib/compute-queries';
import { useQueryParams } from '../../lib/use-query-params';
import { Fact } from '../../ui/fact';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { Cell, RowHead, Table } from '../../ui/table';
import { EnforcementWarning } from './enforcement-warning';
import { useShowMore } from './network-components';
import { NETWORK_TYPE_DESCRIPTIONS } from './network-dialogs';
import { NetworkDrawing } from './network-drawing';
import { planDrawing } from './plan-drawing';

const VISIBLE_ROWS = 25;

/** Shows one network's drawing, settings and VMs. The query parameters `vm` and `backends` filter the VMs. */
export const NetworkDetails = ({ name }: { readonly name: string }) => {
  const query = useQuery(useTRPC().networks.topology.queryOptions({ name }, { refetchInterval: POLL_MS }));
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
      <Panel title={`Network ${network.metadata.fullName}`} note={NETWORK_TYPE_DESCRIPTIONS[network.spec.type]} flush>
        <div className="px-4 py-3 sm:max-w-104">
          <FilterField
            type="search"
            label="Filter VMs"
            placeholder="Name, node, IP address or MAC"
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
        <EnforcementWarning status={network.status} />
      </Fact>
    </dl>
  );
};

const describeRules = ({ spec: { type, rules = NO_RULES } }: Network): string => {
  const { allow, deny } = rules;
  if (type === 'bridge')
    return 'Guests can reach the management ports, unless their NICs apply security groups that restrict outbound traffic.';
  return [
    'Management ports and the object store are blocked unless a rule allows them.',
    ...(allow.length > 0 ? [`Allowed: ${allow.join(', ')}.`] : []),
    ...(deny.length > 0 ? [`Denied: ${deny.join(', ')}.`] : []),
  ].join(' ');
};

const AddressPanel = ({ name, vms }: { readonly name: string; readonly vms: Network['status']['vms'] }) => {
  const { visible, moreButton } = useShowMore(vms, VISIBLE_ROWS, 'addresses');
  return (
    <Panel title="Addresses" note="A VM keeps its addresses when it is migrated." flush>
      <Table
        label={`VMs on network ${name}`}
        head={<ColumnHeads names={['VM', 'Node', 'IPv4 address', 'IPv6 address', 'MAC', 'Port forwarding']} />}
      >
        {visible.map(({ name: vmName, node, address, ipv6Address, mac, forwards }) => (
          <tr key={mac} className="whitespace-nowrap">
            <RowHead>
              <VmLink name={vmName} />
            </RowHead>
            <Cell>{node}</Cell>
            {Object.entries({ address, ipv6Address, mac, forwards: forwards.map(formatForward).join(', ') }).map(
              ([key, text]) => (
                <Cell key={key}>
                  <span className="font-mono text-xs">{text || '–'}</span>
                </Cell>
              ),
            )}
          </tr>
        ))}
      </Table>
      {moreButton}
    </Panel>
  );
};
