import type { ListHostDevicesOutput } from '@quorate/core/api/host-devices';
import { describeDeviceState } from '@quorate/core/descriptions/devices';
import { useQuery } from '@tanstack/react-query';
import { Tag } from 'lucide-react';
import { useState } from 'react';
import { ClusterLink } from '../../components/compute-components';
import { DocumentLink } from '../../components/document-link';
import { ReadFailure } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { capitalize } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { LIVE_SLOW } from '../../lib/query-options';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { NameDeviceDialog } from './device-dialogs';
import { ManagedHost } from './managed-host';

type Hardware = ListHostDevicesOutput['devices'][number];

const DETAIL_CLASSES = 'block text-xs font-normal wrap-anywhere text-soft';

const listColumns = (type: Hardware['type']): Column<Hardware>[] => [
  {
    header: type === 'pci' ? 'Address' : 'Port',
    cell: ({ address }) => <span className="font-mono whitespace-nowrap">{address}</span>,
    sortValue: ({ address }) => address,
  },
  {
    header: 'Hardware',
    cell: ({ description, id, serial, driver }) => (
      <>
        {description}
        <span className={DETAIL_CLASSES}>
          {[id, serial && `serial number ${serial}`, driver && `driver ${driver}`].filter(Boolean).join(', ')}
        </span>
      </>
    ),
  },
  ...(type === 'pci' ? [GROUP_COLUMN] : []),
  { header: 'State', cell: (hardware) => capitalize(describeDeviceState(hardware)) },
  {
    header: 'Device',
    cell: ({ device }) =>
      device ? (
        <ClusterLink href={pageLink('/hosts', { tab: 'devices' })}>{device}</ClusterLink>
      ) : (
        <span className="text-faint">none</span>
      ),
  },
];
const GROUP_COLUMN: Column<Hardware> = {
  header: 'IOMMU group',
  cell: ({ iommuGroup }) => iommuGroup ?? 'none',
  sortValue: ({ iommuGroup }) => iommuGroup ?? -1,
};

/** The tab of a host that lists its PCI and USB hardware, and whether VMs can use it. */
export const HardwarePanel = ({ name }: { readonly name: string }) => (
  <ManagedHost name={name}>{(_, problem) => problem === null && <CurrentHardware name={name} />}</ManagedHost>
);

const CurrentHardware = ({ name }: { readonly name: string }) => {
  const { data, error } = useQuery(useTRPC().hostDevices.list.queryOptions({ name }, LIVE_SLOW));
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const [selected, setSelected] = useState<Hardware | null>(null);
  const failure = <ReadFailure error={error} subject="The devices" hasStaleData={data !== undefined} />;
  if (!data) return error ? failure : <Skeleton className="h-40" />;
  const renderButton = (hardware: Hardware) => {
    const { address, device, problem } = hardware;
    const reason = device === null ? problem && `${address} ${problem}.` : `${address} belongs to device ${device}.`;
    return (
      <Button
        size="small"
        icon={Tag}
        aria-label={`Name ${address}`}
        disabledReason={disabledReason ?? reason}
        onClick={() => setSelected(hardware)}
      >
        Name
      </Button>
    );
  };
  const renderTable = (type: Hardware['type']) => {
    const title = `${type.toUpperCase()} devices`;
    const rows = data.devices.filter((hardware) => hardware.type === type);
    return (
      <Panel title={title} flush>
        {rows.length === 0 ? (
          <p className="p-4 text-soft">The host reports no {title}.</p>
        ) : (
          <DataTable
            label={title}
            rows={rows}
            getRowId={({ address }) => address}
            columns={listColumns(type)}
            actions={renderButton}
            isWide
          />
        )}
      </Panel>
    );
  };
  return (
    <>
      {failure}
      {data.pciProblem !== null && (
        <Notice tone="warning" title="This host cannot pass through PCI devices">
          {data.pciProblem} <DocumentLink to="guides/passthrough">Passthrough guide</DocumentLink>
        </Notice>
      )}
      {renderTable('pci')}
      {renderTable('usb')}
      {selected && (
        <NameDeviceDialog host={name} hardware={selected} all={data.devices} onClose={() => setSelected(null)} />
      )}
    </>
  );
};
