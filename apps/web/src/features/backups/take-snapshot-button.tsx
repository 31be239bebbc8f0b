'use client';

import { useQueryClient } from '@tanstack/react-query';
import { Camera } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi, useTRPC } from '../../lib/api-context';
import { useAddressQuery } from '../../lib/use-address-query';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { operationsKey } from './backup-queries';

type TakeSnapshotButtonProps = {
  /** Where it is taken; null: wherever the cluster prefers. */
  readonly replica: string | null;
  readonly look?: 'primary' | 'secondary';
  readonly size?: 'small' | 'normal';
};

/** Takes a snapshot now, as a job; the page then follows it (`?job=`), also after a reload. */
export const TakeSnapshotButton = ({ replica, look = 'secondary', size = 'normal' }: TakeSnapshotButtonProps) => {
  const { refusalFor } = useFrame();
  const change = useTakeSnapshot();
  return (
    <>
      <Button
        look={look}
        size={size}
        icon={Camera}
        disabledReason={refusalFor('operator')}
        busy={change.isPending}
        onClick={() => change.mutate({ replica })}
        aria-label={replica === null ? undefined : `Create backup on ${replica}`}
      >
        {replica === null ? 'Create backup' : 'Back up now'}
      </Button>
      {change.failure && (
        <div className="basis-full">
          <FailureNotice failure={change.failure} what="Failed to start the backup" />
        </div>
      )}
    </>
  );
};

/** The change itself. */
export const useTakeSnapshot = () => {
  const { backups } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [, changeAddress] = useAddressQuery();
  return useChange({
    run: (input: { readonly replica: string | null }, once) => backups.create.mutate(input, once),
    onSuccess: ({ jobId }) => {
      changeAddress({ job: jobId, take: null });
      void queryClient.invalidateQueries({ queryKey: operationsKey(trpc) });
    },
  });
};
