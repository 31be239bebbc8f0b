// Draws a network as a bus, with the gateway and the load balancers above it and the nodes with their VMs below it. The
// drawing consists of HTML lists whose borders are the lines, so it wraps at any width and screen readers can read it.

import type { NetworkTopology } from '@quorate/core/api/networks';
import { Globe, type LucideIcon, Monitor, Server, Split } from 'lucide-react';
import type { ReactNode } from 'react';
import { LINK_CLASSES, VmLink } from '../../components/compute-components';
import { loadBalancerPath, NETWORK_MODES } from '../../components/network-display';
import { PageLink } from '../../components/page-link';
import { useLoadBalancers } from '../../lib/compute-queries';
import { formatPlural } from '../../lib/format';
import { Checkbox } from '../../ui/checkbox';
import { WarningText } from '../../ui/warning-text';
import { BalancerState } from './load-balancers-panel';
import { useShowMore } from './network-components';
import type { DrawnNode } from './plan-drawing';

const VISIBLE_NODES = 12;
const VISIBLE_VMS_PER_NODE = 6;
const VISIBLE_BALANCERS = 7;

const GRID_CLASSES = 'relative grid grid-cols-[repeat(auto-fit,minmax(min(15rem,100%),1fr))] overflow-clip';
const CARD_CLASSES = 'flex w-full max-w-80 flex-col gap-1 rounded-lg border bg-surface p-3 wrap-anywhere';
/** A vertical line at the left edge of the grid, which connects a wrapped row to the bus. The grid clips the line. */
const TRUNK_CLASSES = 'absolute left-0 h-full border-l-2 border-accent';

type NetworkDrawingProps = {
  readonly topology: NetworkTopology;
  readonly nodes: readonly DrawnNode[];
  readonly selectedBalancer: string | null;
  readonly onSelectBalancer: (name: string | null) => void;
};

/** The drawing of one network. `nodes` is the result of `planDrawing`. */
export const NetworkDrawing = ({
  topology: { network, loadBalancers },
  nodes,
  selectedBalancer,
  onSelectBalancer,
}: NetworkDrawingProps) => {
  const shownNodes = useShowMore(nodes, VISIBLE_NODES, 'hosts');
  const shownBalancers = useShowMore(loadBalancers, VISIBLE_BALANCERS, 'load balancers');
  const states = new Map(
    useLoadBalancers().data?.items.map(({ metadata, status }) => [metadata.fullName, status.state]),
  );
  const isOverlay = network.spec.type === 'overlay';
  return (
    <figure aria-label={`Diagram of network ${network.metadata.fullName}`} className="bg-canvas p-4">
      {shownBalancers.moreButton}
      <ul aria-label="Gateway and load balancers" className={GRID_CLASSES}>
        <UpperCard isSelected={false}>
          <CardTitle icon={Globe}>{isOverlay ? 'External networks' : 'Physical network'}</CardTitle>
          <p className="text-xs text-soft">
            {isOverlay
              ? `NAT through gateway ${network.status.gateway} on each host`
              : `Bridge ${network.spec.bridge} on each host`}
          </p>
        </UpperCard>
        {shownBalancers.visible.map(({ name, address, port, publishedPort, node, backends }) => (
          <UpperCard key={name} isSelected={name === selectedBalancer}>
            <CardTitle icon={Split}>
              <PageLink href={loadBalancerPath(name)} className={`mr-auto ${LINK_CLASSES}`}>
                {name}
              </PageLink>
              <BalancerState state={states.get(name) ?? 'pending'} />
            </CardTitle>
            <p className="text-xs text-soft">
              Load balancer at {address}:{port}
              {node !== null && ` on ${node}`}
              {publishedPort !== null && `, published on port ${publishedPort}`}
            </p>
            <Checkbox checked={name === selectedBalancer} onChange={(isOn) => onSelectBalancer(isOn ? name : null)}>
              Show only its {formatPlural(backends.length, 'backend')}
              <span className="sr-only"> ({name})</span>
            </Checkbox>
          </UpperCard>
        ))}
      </ul>
      <p className="flex flex-wrap items-baseline justify-center gap-x-4 border-x-2 border-accent bg-accent-soft px-3 py-1.5">
        <span className="font-semibold wrap-anywhere">{network.metadata.fullName}</span>
        <span className="font-mono text-xs">{network.spec.cidr ?? 'external DHCP'}</span>
        {network.status.ipv6Cidr && <span className="font-mono text-xs">{network.status.ipv6Cidr}</span>}
      </p>
      {nodes.length === 0 ? (
        <p className="border-t-2 border-accent pt-4 text-center text-soft">
          {network.status.vms.length === 0 ? 'No VMs are attached to this network.' : 'No VMs match the filter.'}
        </p>
      ) : (
        <ul aria-label="Hosts" className={GRID_CLASSES}>
          {shownNodes.visible.map((node) => (
            <NodeCard key={node.name} node={node} />
          ))}
        </ul>
      )}
      {shownNodes.moreButton}
    </figure>
  );
};

const CardTitle = ({ icon: Icon, children }: { readonly icon: LucideIcon; readonly children: ReactNode }) => (
  <h3 className="flex items-center gap-2 font-semibold">
    <Icon aria-hidden className="size-4 shrink-0 text-faint" />
    {children}
  </h3>
);

const UpperCard = ({ isSelected, children }: { readonly isSelected: boolean; readonly children: ReactNode }) => (
  <li className="border-b-2 border-accent">
    <div className="flex h-full flex-col items-center justify-end px-3 pt-3">
      <div className={`${CARD_CLASSES} ${isSelected ? 'border-accent' : 'border-line'}`}>{children}</div>
      <div className="h-5 border-l-2 border-accent" />
    </div>
    <div className={TRUNK_CLASSES} />
  </li>
);

const NodeCard = ({ node }: { readonly node: DrawnNode }) => {
  const { name, mode, missing, endpoint, vms, warnings } = node;
  const { visible, moreButton } = useShowMore(vms, VISIBLE_VMS_PER_NODE, 'VMs');
  const hasWarnings = warnings.length > 0;
  return (
    <li aria-label={`Host ${name}`} className="border-t-2 border-accent">
      <div className={`${TRUNK_CLASSES} -translate-y-full`} />
      <div className="flex flex-col items-center px-3 pb-3">
        <div className={`h-5 border-l-2 ${hasWarnings ? 'border-dashed border-warning' : 'border-accent'}`} />
        <div className={`${CARD_CLASSES} ${hasWarnings ? 'border-warning' : 'border-line'}`}>
          <CardTitle icon={Server}>{name}</CardTitle>
          {mode !== null && (
            <p className="text-xs text-soft">
              {NETWORK_MODES[mode].detail}
              {endpoint !== null && <span className="block">UDP {endpoint}</span>}
              {missing.length > 0 && <span className="block">Missing: {missing.join(', ')}</span>}
            </p>
          )}
          {warnings.map((warning) => (
            <WarningText key={warning}>{warning}</WarningText>
          ))}
          {vms.length > 0 && (
            <ul aria-label={`VMs on ${name}`} className="flex flex-col gap-1 pt-1">
              {visible.map((vm) => (
                <li key={vm.mac} className="flex items-center gap-2 rounded-md bg-raised px-2 py-1">
                  <Monitor aria-hidden className="size-3.5 shrink-0 text-faint" />
                  <VmLink name={vm.name} />
                  <span className="ml-auto shrink-0 font-mono text-xs text-soft">{vm.address}</span>
                </li>
              ))}
            </ul>
          )}
          {moreButton}
        </div>
      </div>
    </li>
  );
};
