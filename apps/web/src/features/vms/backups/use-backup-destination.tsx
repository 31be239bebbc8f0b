import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { useQuery } from '@tanstack/react-query';
import { useController } from 'react-hook-form';
import { useTRPC } from '../../../lib/api-context';
import { useAllowedPools, useNodes, usePools } from '../../../lib/compute-queries';
import { formatList } from '../../../lib/format';
import { useIsMember } from '../../../lib/project-context';
import { Notice } from '../../../ui/notice';
import { SelectField } from '../../../ui/select-field';
import { Skeleton } from '../../../ui/skeleton';
import { type BackupDestination, listBackupDestinations } from './backup-destinations';

const AUTOMATIC: BackupDestination = { value: 'automatic', label: 'Automatic', input: {}, isOnSameNode: false };

/**
 * Loads the destinations for the dialogs that create and copy VM backups. Pass the result to `DestinationField`.
 * @returns `toInput` gives the request fields for a value of the form's `destination` field. `blockedReason` says why
 *   the form cannot be submitted yet, or is null.
 */
export const useBackupDestination = (vmNode: string) => {
  const trpc = useTRPC();
  const pools = usePools();
  const isMember = useIsMember();
  const backups = useQuery(trpc.backups.status.queryOptions(undefined, { enabled: !isMember }));
  const hasObjectStore = backups.data?.status.replicas.some(({ offSite }) => offSite !== undefined) ?? false;
  const isLoading = pools.isPending || backups.isLoading;
  // Only a directory can hold a repository.
  const directories = useAllowedPools().filter(({ spec }) => getPoolCapabilities(spec).storesFiles);
  // A member cannot list the nodes, and sees the daemon's error instead.
  const untrustedNodes = useNodes()
    .data?.items.filter(({ status }) => !status.isReplica && !status.isTrusted)
    .map(({ metadata }) => metadata.name);
  const known = listBackupDestinations(vmNode, { hasObjectStore, pools: directories, untrustedNodes });
  // A member cannot read whether the cluster has an object store, so the replica chooses by default.
  const destinations = isMember ? [AUTOMATIC, ...known.filter(({ value }) => value !== AUTOMATIC.value)] : known;
  // The field is empty until the user chooses, which selects the first destination.
  const find = (value: string) => destinations.find((destination) => destination.value === value) ?? destinations[0];
  const toInput = (value: string): BackupDestination['input'] => find(value)?.input ?? {};
  const unavailable = destinations.length === 0 ? 'No storage pool or object store is available.' : null;
  return {
    destinations,
    isLoading,
    find,
    toInput,
    blockedReason: isLoading ? 'The destinations are still loading.' : unavailable,
  };
};

/** The `destination` field of the enclosing form. */
export const DestinationField = ({ destinations, isLoading, find }: ReturnType<typeof useBackupDestination>) => {
  const { field } = useController<{ destination: string }>({ name: 'destination' });
  const chosen = find(field.value);
  const exposedTo = chosen?.exposedTo ?? [];
  if (isLoading) return <Skeleton className="h-15" />;
  return (
    <>
      <SelectField
        label="Destination"
        size="normal"
        options={destinations}
        value={chosen?.value ?? ''}
        onValue={field.onChange}
      />
      {exposedTo.length > 0 && (
        <Notice tone="warning" title="This destination cannot store backups">
          <p>
            Root could delete the backups on these hosts, which are not trusted: {formatList([...exposedTo])}. Choose
            another destination. An administrator can also select “Allow backup access” for a host on the Hosts page, or
            restrict a shared pool to trusted hosts.
          </p>
        </Notice>
      )}
      {chosen?.isOnSameNode && exposedTo.length === 0 && (
        <Notice tone="warning" title="This destination is on the same host as the VM">
          <p>
            If the host's disk fails, you will lose both the VM and the backup. If possible, choose another host, shared
            storage or an object store (S3).
          </p>
        </Notice>
      )}
    </>
  );
};
