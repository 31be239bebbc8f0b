import type { Device } from '@quorate/core/api/devices';
import { formatSelector } from '@quorate/core/vms/passthrough';
import { Cable } from 'lucide-react';
import { useState } from 'react';
import { ClusterLink, VmLinks } from '../../components/compute-components';
import { DeleteResourceDialog } from '../../components/delete-resource-dialog';
import { DocumentLink } from '../../components/document-link';
import { hostPagePath } from '../../components/host-link';
import { LabelsDialog } from '../../components/labels-dialog';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { useYamlView } from '../../components/yaml-view';
import { useDevices } from '../../lib/compute-queries';
import { ActionMenu } from '../../ui/action-menu';
import { type Column, DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { EditDeviceDialog } from './device-dialogs';

type OpenDialog = { readonly action: 'edit' | 'labels' | 'delete'; readonly device: Device };

const COLUMNS: readonly Column<Device>[] = [
  {
    header: 'Name',
    cell: ({ metadata }) => (
      <>
        <span className="font-semibold">{metadata.name}</span>
        <span className="block max-w-64 text-xs font-normal wrap-anywhere text-soft">{metadata.description}</span>
      </>
    ),
    sortValue: ({ metadata }) => metadata.name,
  },
  { header: 'Type', cell: ({ spec }) => spec.type.toUpperCase(), sortValue: ({ spec }) => spec.type },
  {
    header: 'Hardware',
    cell: ({ spec }) =>
      spec.mappings.map((mapping) => (
        <span key={mapping.node + formatSelector(mapping)} className="block">
          <ClusterLink href={hostPagePath(mapping.node, 'devices')}>{mapping.node}</ClusterLink>{' '}
          <span className="font-mono text-xs wrap-anywhere">{formatSelector(mapping)}</span>
        </span>
      )),
  },
  {
    header: 'Available',
    cell: ({ spec, status }) => `${status.available} of ${spec.mappings.length}`,
    sortValue: ({ status }) => status.available,
  },
  { header: 'Projects', cell: ({ spec }) => spec.projects.join(', ') || <span className="text-faint">none</span> },
  { header: 'VMs', cell: ({ status }) => <VmLinks names={[...new Set(status.vms.map(({ name }) => name))]} /> },
];

/** Lists the named PCI and USB devices with their hardware, grants and VMs. */
export const DevicesPanel = () => {
  const query = useDevices();
  const devices = query.data?.items ?? [];
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const yaml = useYamlView('Device');
  const [dialog, setDialog] = useState<OpenDialog | null>(null);
  const listActions = (device: Device) => {
    const open = (action: OpenDialog['action']) => () => setDialog({ action, device });
    return [
      { label: 'Edit…', disabledReason, onSelect: open('edit') },
      { label: 'Edit labels…', disabledReason, onSelect: open('labels') },
      yaml.getAction(device.metadata.name),
      { label: 'Delete…', disabledReason, isDanger: true, onSelect: open('delete') },
    ];
  };
  const empty = (
    <Empty icon={Cable} title="No devices">
      <p>To give a VM a GPU, a controller or a USB device, open the Devices tab of its host and name the hardware.</p>
      <DocumentLink to="guides/passthrough">Passthrough guide</DocumentLink>
    </Empty>
  );
  return (
    <Panel title="Devices" note="To add hardware, open the Devices tab of its host." flush>
      <ListState query={query} subject="The devices" isEmpty={devices.length === 0} empty={empty}>
        <DataTable
          label="Devices"
          rows={devices}
          getRowId={({ metadata }) => metadata.name}
          columns={COLUMNS}
          actions={(device) => <ActionMenu name={device.metadata.name} actions={listActions(device)} />}
          isWide
        />
      </ListState>
      {yaml.dialog}
      {dialog && <DeviceDialog {...dialog} onClose={() => setDialog(null)} />}
    </Panel>
  );
};

const DeviceDialog = ({ action, device, onClose }: OpenDialog & { readonly onClose: () => void }) => {
  const { name } = device.metadata;
  const disabledReason = usePageContext().disabledReasonFor('admin');
  if (action === 'edit') return <EditDeviceDialog device={device} onClose={onClose} />;
  if (action === 'labels')
    return <LabelsDialog kind="devices" metadata={device.metadata} disabledReason={disabledReason} onClose={onClose} />;
  return (
    <DeleteResourceDialog kind="devices" name={name} asksForName onClose={onClose}>
      The name and its grants are deleted. The hardware and its data do not change.
    </DeleteResourceDialog>
  );
};
