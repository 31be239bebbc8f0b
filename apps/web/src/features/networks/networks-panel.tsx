'use client';

import { canViewProject } from '@quorate/core/access/project-access';
import type { Network } from '@quorate/core/api/networks';
import { ColumnHeads, LINK_CLASSES } from '../../components/compute-components';
import { ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { networkPath } from '../../components/network-display';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { CreateInProject } from '../../components/project-components';
import { useYamlView } from '../../components/yaml-view';
import { useNetworks } from '../../lib/compute-queries';
import { useRoles } from '../../lib/project-context';
import { findResource } from '../../lib/resources';
import { useOpenDialog, useQueryParams } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { WarningText } from '../../ui/warning-text';
import {
  CreateButton,
  DeleteDialog,
  DescriptionAndLabels,
  matchesResource,
  type OpenDialog,
  useNetworkRule,
} from './network-components';
import { NetworkDetails } from './network-details';
import { CreateNetworkDialog, RulesDialog } from './network-dialogs';
import { formatFirstNames } from './plan-drawing';

/** Lists the networks. Below the list, it draws the network that `?name=` selects, or the first one. */
export const NetworksPanel = () => {
  const query = useNetworks();
  const search = useSearch();
  const [params] = useQueryParams();
  const [dialog, setDialog] = useOpenDialog<OpenDialog<Network>>({ action: 'create' });
  const onClose = (): void => setDialog(null);
  const networks = (query.data?.items ?? []).filter(({ metadata, spec }) =>
    matchesResource(search, metadata, [spec.type, spec.cidr ?? '']),
  );
  const selected = findResource(networks, params.get('name')) ?? networks[0];
  return (
    <>
      <Panel
        title="All networks"
        note="Select a network to show its diagram below."
        actions={<CreateButton kind="networks" onClick={() => setDialog({ action: 'create' })} />}
        flush
      >
        <ListSearch itemsName="networks" placeholder="Name, label, type or subnet" />
        <ListState
          query={query}
          subject="The networks"
          isEmpty={networks.length === 0}
          empty={<NothingFound search={search} />}
        >
          <Table label="Networks" head={<ColumnHeads names={['Name', 'Type', 'Subnet', 'VMs']} actions />}>
            {networks.map((network) => (
              <NetworkRow
                key={network.metadata.fullName}
                network={network}
                isSelected={network === selected}
                onOpen={setDialog}
              />
            ))}
          </Table>
        </ListState>
      </Panel>
      {selected && <NetworkDetails key={selected.metadata.fullName} name={selected.metadata.fullName} />}
      {dialog?.action === 'create' && (
        <CreateInProject onClose={onClose}>
          <CreateNetworkDialog onClose={onClose} />
        </CreateInProject>
      )}
      {dialog?.action === 'edit' && <RulesDialog network={dialog.item} onClose={onClose} />}
      {dialog?.action === 'delete' && (
        <DeleteDialog kind="networks" name={dialog.item.metadata.fullName} onClose={onClose}>
          The network will be deleted from the cluster.
          {dialog.item.spec.type === 'bridge' && ' The Linux bridges on the nodes are not changed.'}
        </DeleteDialog>
      )}
    </>
  );
};

type NetworkRowProps = {
  readonly network: Network;
  readonly isSelected: boolean;
  readonly onOpen: (dialog: OpenDialog<Network>) => void;
};

const NetworkRow = ({ network, isSelected, onOpen }: NetworkRowProps) => {
  const { disabledReasonFor } = usePageContext();
  const { fullName: name, project } = network.metadata;
  const networkRule = useNetworkRule(project);
  const hasManifest = canViewProject(useRoles(), project);
  const yaml = useYamlView('Network');
  const { type, bridge, cidr } = network.spec;
  const { vms, nodes } = network.status;
  const nodesWithoutBridge = nodes?.filter(({ hasBridge }) => !hasBridge).map(({ node }) => node) ?? [];
  return (
    <tr className={isSelected ? 'bg-accent-soft' : undefined}>
      <RowHead>
        <PageLink href={networkPath(name)} aria-current={isSelected} className={LINK_CLASSES}>
          {name}
        </PageLink>
        <DescriptionAndLabels metadata={network.metadata} />
      </RowHead>
      <Cell>
        {type === 'overlay' ? 'Overlay' : `Bridge ${bridge}`}
        {nodesWithoutBridge.length > 0 && (
          <WarningText>
            The bridge does not exist on {formatFirstNames(nodesWithoutBridge)}. VMs on this network cannot run there.
          </WarningText>
        )}
      </Cell>
      <Cell>{cidr ?? 'External DHCP'}</Cell>
      <Cell>{new Set(vms.map((vm) => vm.name)).size}</Cell>
      <ActionsCell>
        <ActionMenu
          name={name}
          actions={[
            {
              label: 'Edit rules…',
              disabledReason:
                disabledReasonFor('admin') ?? (type === 'bridge' ? 'Bridge networks have no traffic rules.' : null),
              onSelect: () => onOpen({ action: 'edit', item: network }),
            },
            ...(hasManifest ? [yaml.getAction(name)] : []),
            {
              label: 'Delete…',
              disabledReason:
                disabledReasonFor(type === 'bridge' ? 'admin' : networkRule, project) ??
                getDeleteBlockedReason(network),
              isDanger: true,
              onSelect: () => onOpen({ action: 'delete', item: network }),
            },
          ]}
        />
        {yaml.dialog}
      </ActionsCell>
    </tr>
  );
};

const getDeleteBlockedReason = ({ metadata, status }: Network): string | null => {
  if (metadata.isBuiltIn) return 'Built-in networks cannot be deleted.';
  return status.vms.length > 0 ? 'VMs are attached to this network.' : null;
};
