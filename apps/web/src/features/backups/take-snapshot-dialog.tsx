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
      title="Take a snapshot?"
      name={null}
      verb="Take it now"
      icon={Camera}
      look="primary"
      refusal={useFrame().refusalFor('operator')}
      busy={change.isPending}
      failure={change.failure}
      what="No snapshot was started"
      onConfirm={() => change.mutate({ replica: null })}
      onClose={() => changeAddress({ take: null })}
    >
      <p>One replica writes the whole state of the cluster into a file, which is verified next. Writes go on meanwhile.</p>
    </ConfirmDialog>
  );
};
