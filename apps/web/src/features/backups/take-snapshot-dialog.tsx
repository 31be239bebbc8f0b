'use client';

import { Camera } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useFrame } from '../../components/frame';
import { useAddressQuery } from '../../lib/use-address-query';
import { useTakeSnapshot } from './take-snapshot-button';

/** For whoever came by a link: an address alone changes nothing. */
export const TakeSnapshotDialog = () => {
  const [, changeAddress] = useAddressQuery();
  const change = useTakeSnapshot();
  return (
    <ConfirmDialog
      title="Create a cluster backup?"
      name={null}
      verb="Create backup"
      icon={Camera}
      look="primary"
      refusal={useFrame().refusalFor('operator')}
      busy={change.isPending}
      failure={change.failure}
      what="Failed to start the backup"
      onConfirm={() => change.mutate({ replica: null })}
      onClose={() => changeAddress({ take: null })}
    >
      <p>
        One replica saves the complete cluster state to a file and then verifies the file. The cluster keeps accepting
        writes during the backup.
      </p>
    </ConfirmDialog>
  );
};
