import type { HostReport } from '@quorate/core/api/host-service';
import type { Host } from '@quorate/core/api/hosts';
import { describePackageState, describeUpdates, type PackageUpdate } from '@quorate/core/hosts/updates';
import { useQuery } from '@tanstack/react-query';
import { ReadFailure } from '../../components/failure-notice';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { capitalize, capitalizeSentence } from '../../lib/format';
import { LIVE_SLOW } from '../../lib/query-options';
import { type Column, DataTable } from '../../ui/data-table';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { ManagedHost } from './managed-host';

const COLUMNS: Column<PackageUpdate>[] = [
  { header: 'Package', cell: ({ name }) => name, sortValue: ({ name }) => name },
  { header: 'Installed', cell: ({ installedVersion }) => installedVersion ?? 'new package' },
  { header: 'Available', cell: ({ newVersion }) => newVersion },
  {
    header: 'Type',
    cell: ({ isSecurity }) => (isSecurity ? <StatusLabel tone="warning">Security</StatusLabel> : 'Regular'),
    sortValue: ({ isSecurity }) => Number(isSecurity),
    isDescendingFirst: true,
  },
  { header: 'State', cell: (update) => capitalize(describePackageState(update)), sortValue: describePackageState },
];

/** The tab of a host that shows its operating system and its pending updates. */
export const SystemPanel = ({ name }: { readonly name: string }) => (
  <ManagedHost name={name} renderReadOnly={() => <PendingUpdates name={name} />}>
    {(report, problem, quorateVersion) => (
      <>
        <SystemFacts {...report} quorateVersion={quorateVersion} />
        {problem === null && (report.updates.pending > 0 || report.updates.keptBack) && <PendingUpdates name={name} />}
      </>
    )}
  </ManagedHost>
);

const SystemFacts = ({ system, updates, quorateVersion }: HostReport & Pick<Host, 'quorateVersion'>) => (
  <Panel title="Operating system">
    <dl className="grid grid-cols-2 gap-4 wrap-anywhere md:grid-cols-4">
      <Fact name="System">{system.operatingSystem}</Fact>
      <Fact name="Kernel">{system.kernel}</Fact>
      <Fact name="Host name">{system.hostname}</Fact>
      <Fact name="Booted">
        <TimeText at={system.bootedAt} />
      </Fact>
      <Fact name="Updates">
        {updates.readOnlyReason
          ? capitalizeSentence(updates.readOnlyReason)
          : capitalize(describeUpdates(updates, quorateVersion))}
        {updates.checkError && <span className="block text-xs text-soft">{updates.checkError}</span>}
        {updates.rebootReason && (
          <span className="block text-xs text-soft">{capitalizeSentence(updates.rebootReason)}</span>
        )}
      </Fact>
      <Fact name="Last check for updates">{updates.checkedAt ? <TimeText at={updates.checkedAt} /> : 'Never'}</Fact>
      <Fact name="Failed systemd units" wide>
        {system.failedUnits.join(', ') || 'None'}
      </Fact>
    </dl>
  </Panel>
);

const PendingUpdates = ({ name }: { readonly name: string }) => {
  const { data, error } = useQuery(useTRPC().hosts.listUpdates.queryOptions({ name }, LIVE_SLOW));
  return (
    <>
      <ReadFailure error={error} subject="The updates" hasStaleData={data !== undefined} />
      {!data && !error && (
        <p role="status" className="text-soft">
          Reading the pending updates from the host…
        </p>
      )}
      {data && (
        <Panel title="Pending updates" flush>
          {data.packages.length === 0 ? (
            <p className="p-4 text-soft">No updates are pending.</p>
          ) : (
            <DataTable label="Pending updates" rows={data.packages} getRowId={(row) => row.name} columns={COLUMNS} />
          )}
        </Panel>
      )}
    </>
  );
};
