import { canViewProject } from '@quorate/core/access/project-access';
import type { Network } from '@quorate/core/api/networks';
import type { ReactNode } from 'react';
import { CellLine, CellWarning, MetadataMark } from '../../components/cell-parts';
import { LINK_CLASSES } from '../../components/compute-components';
import { DeleteResourceDialog } from '../../components/delete-resource-dialog';
import { useLabelsEditor } from '../../components/labels-editor';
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
import { DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { CreateButton, matchesResource, type OpenDialog, useNetworkRule } from './network-components';
import { NetworkDetails } from './network-details';
import { CreateNetworkDialog, RulesDialog } from './network-dialogs';
import { NetworkSettingsDialog } from './network-settings-dialog';
import { formatFirstNames } from './plan-drawing';

type NetworkDialog = OpenDialog<Network> | { readonly action: 'configure'; readonly item: Network };

/** Lists the networks. Below the list, it draws the network that `?name=` selects, or the first one. */
export const NetworksPanel = ({ extraActions }: { readonly extraActions: ReactNode }) => {
  const query = useNetworks();
  const search = useSearch();
  const [params] = useQueryParams();
  const [dialog, setDialog] = useOpenDialog<NetworkDialog>({ action: 'create' });
  const onClose = (): void => setDialog(null);
  const networks = (query.data?.items ?? []).filter(({ metadata, spec }) =>
    matchesResource(search, metadata, [spec.type, spec.cidr ?? '']),
  );
  const selected = findResource(networks, params.get('name')) ?? networks[0];
  return (
    <>
      <Panel
        title="All networks"
        actions={
          <>
            {extraActions}
            <CreateButton kind="networks" onClick={() => setDialog({ action: 'create' })} />
          </>
        }
        flush
      >
        <ListSearch itemsName="networks" placeholder="Name, label, type or subnet" />
        <ListState
          query={query}
          subject="The networks"
          isEmpty={networks.length === 0}
          empty={<NothingFound search={search} />}
        >
          <DataTable
            label="Networks"
            rows={networks}
            getRowId={({ metadata }) => metadata.fullName}
            columns={[
              {
                header: 'Name',
                cell: (network) => (
                  <CellLine>
                    <PageLink
                      href={networkPath(network.metadata.fullName)}
                      aria-current={network === selected}
                      className={LINK_CLASSES}
                    >
                      {network.metadata.fullName}
                    </PageLink>
                    <MetadataMark metadata={network.metadata} />
                  </CellLine>
                ),
                sortValue: ({ metadata }) => metadata.fullName,
              },
              {
                header: 'Type',
                cell: (network) => <NetworkType network={network} />,
                sortValue: ({ spec }) => spec.type,
              },
              {
                header: 'Subnet',
                cell: ({ spec }) => spec.cidr ?? 'External DHCP',
                sortValue: ({ spec }) => spec.cidr,
              },
              { header: 'VMs', cell: countVms, sortValue: countVms, isDescendingFirst: true },
            ]}
            actions={(network) => <NetworkMenu network={network} onOpen={setDialog} />}
            rowProps={(network) => ({ className: network === selected ? 'bg-accent-soft' : undefined })}
          />
        </ListState>
      </Panel>
      {selected && <NetworkDetails key={selected.metadata.fullName} name={selected.metadata.fullName} />}
      {dialog?.action === 'create' && (
        <CreateInProject onClose={onClose}>
          <CreateNetworkDialog onClose={onClose} />
        </CreateInProject>
      )}
      {dialog?.action === 'configure' && <NetworkSettingsDialog network={dialog.item} onClose={onClose} />}
      {dialog?.action === 'edit' && <RulesDialog network={dialog.item} onClose={onClose} />}
      {dialog?.action === 'delete' && (
        <DeleteResourceDialog kind="networks" name={dialog.item.metadata.fullName} onClose={onClose}>
          The network will be deleted from the cluster.
          {dialog.item.spec.type === 'bridge' && ' The Linux bridges on the hosts are not changed.'}
        </DeleteResourceDialog>
      )}
    </>
  );
};

const countVms = ({ status }: Network): number => new Set(status.vms.map((vm) => vm.name)).size;

const NetworkType = ({ network }: { readonly network: Network }) => {
  const { type, bridge } = network.spec;
  const { nodes } = network.status;
  const nodesWithoutBridge = nodes?.filter(({ hasBridge }) => !hasBridge).map(({ node }) => node) ?? [];
  return (
    <CellLine>
      {type === 'overlay' ? 'Overlay' : `Bridge ${bridge}`}
      {nodesWithoutBridge.length > 0 && (
        <CellWarning
          text={`Missing on ${formatFirstNames(nodesWithoutBridge)}. VMs on this network cannot run there.`}
        />
      )}
    </CellLine>
  );
};

type NetworkMenuProps = { readonly network: Network; readonly onOpen: (dialog: NetworkDialog) => void };

const NetworkMenu = ({ network, onOpen }: NetworkMenuProps) => {
  const { disabledReasonFor } = usePageContext();
  const { fullName: name, project } = network.metadata;
  const networkRule = useNetworkRule(project);
  const hasManifest = canViewProject(useRoles(), project);
  const yaml = useYamlView('Network');
  const labels = useLabelsEditor('networks', () => disabledReasonFor('admin'));
  const { type } = network.spec;
  return (
    <>
      <ActionMenu
        name={name}
        actions={[
          {
            label: 'Edit settings…',
            disabledReason: disabledReasonFor('admin'),
            onSelect: () => onOpen({ action: 'configure', item: network }),
          },
          {
            label: 'Edit rules…',
            disabledReason:
              disabledReasonFor('admin') ?? (type === 'bridge' ? 'Bridge networks have no traffic rules.' : null),
            onSelect: () => onOpen({ action: 'edit', item: network }),
          },
          labels.getAction(network.metadata),
          ...(hasManifest ? [yaml.getAction(name)] : []),
          {
            label: 'Delete…',
            disabledReason:
              disabledReasonFor(type === 'bridge' ? 'admin' : networkRule, project) ??
              (network.metadata.isBuiltIn ? 'Built-in networks cannot be deleted.' : null),
            isDanger: true,
            onSelect: () => onOpen({ action: 'delete', item: network }),
          },
        ]}
      />
      {yaml.dialog}
      {labels.dialog}
    </>
  );
};
