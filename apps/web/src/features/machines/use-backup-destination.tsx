'use client';

import type { Vm } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { useTRPC } from '../../lib/api-context';
import { usePools } from '../../lib/compute-queries';
import { Notice } from '../../ui/notice';
import { SelectField } from '../../ui/select-field';
import { Skeleton } from '../../ui/skeleton';
import { type BackupDestination, listBackupDestinations } from './backup-destinations';

/**
 * The Destination field of the dialogs that create and schedule VM backups.
 *
 * @returns `field` to render, `input` to add to the request, and `lack`: why the form cannot be submitted yet, or null.
 */
export const useBackupDestination = (vm: Pick<Vm, 'node'>) => {
  const trpc = useTRPC();
  const pools = usePools();
  const backups = useQuery(trpc.backups.status.queryOptions());
  const hasObjectStore = backups.data?.status.replicas.some(({ offSite }) => offSite !== undefined) ?? false;
  const [value, setValue] = useState('');
  const isLoading = pools.isPending || backups.isPending;
  const destinations = listBackupDestinations(vm.node, { hasObjectStore, pools: pools.data?.pools ?? [] });
  const chosen = destinations.find((destination) => destination.value === value) ?? destinations[0];
  const field = isLoading ? (
    <Skeleton className="h-15" />
  ) : (
    <>
      <SelectField label="Destination" size="normal" options={destinations} value={chosen?.value ?? ''} onValue={setValue} />
      {chosen?.isOnSameNode && (
        <Notice tone="warning" title="This destination is on the same node as the VM">
          <p>If the node's disk fails, you will lose both the VM and the backup. If possible, choose another node, shared storage or an object store (S3).</p>
        </Notice>
      )}
    </>
  );
  const unavailable = chosen === undefined ? 'No storage pool or object store is available.' : null;
  const input: BackupDestination['input'] = chosen?.input ?? {};
  return { field, input, lack: isLoading ? 'The destinations are still loading.' : unavailable };
};
