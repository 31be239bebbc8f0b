'use client';

import { toClientError } from '@quorate/client/client-error';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useServing } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { placeToGo } from './elsewhere';

type BrowseFailureProps = {
  readonly error: unknown;
  /** What did not succeed: "The snapshot could not be opened". */
  readonly what: string;
  /** Replicas with another copy that may open, should this one be broken. */
  readonly others?: readonly string[];
  readonly onRetry: () => void;
};

/** Why a snapshot does not answer, with the way to a replica that has it. */
export const BrowseFailure = ({ error, what, others = [], onRetry }: BrowseFailureProps) => {
  const { readObstacle, status } = useFrame();
  const failure = readFailure(error);
  const holders =
    failure.code === 'SNAPSHOT_NOT_LOCAL'
      ? toClientError(error).data.replicas
      : failure.code === 'SNAPSHOT_CORRUPT'
        ? others
        : null;
  const place = placeToGo(holders, status.members);
  // A comparison that the live store has forgotten is begun again, not continued.
  const again = failure.code === 'STALE_EDIT' ? 'Restart comparison' : 'Retry';
  return (
    <div className="flex flex-col items-start gap-3">
      <FailureNotice
        failure={failure}
        tone="warning"
        what={what}
        hint={hintOf(failure.code, place !== null) ?? readObstacle}
      />
      <div className="flex flex-wrap gap-2">
        {place && <GoThere replica={place.replica} url={place.publicUrl} onDone={onRetry} />}
        <Button onClick={onRetry}>{again}</Button>
      </div>
    </div>
  );
};

const hintOf = (code: string, canGo: boolean): string | null => {
  if (code === 'SNAPSHOT_NOT_LOCAL')
    return canGo
      ? 'You can open the backup on that replica. The dashboard stays connected to that replica until you switch back.'
      : 'The dashboard cannot reach any replica that has this backup. Replicas copy backups from each other automatically if "copies" is enabled in the backup policy.';
  if (code === 'SNAPSHOT_CORRUPT')
    return canGo
      ? 'Another replica has a separate copy, which may be intact.'
      : 'No other replica currently has a copy. See the verification results on the Cluster backups page.';
  if (code === 'STALE_EDIT') return 'etcd keeps the revision history for only one hour.';
  return null;
};

/** The page goes to another replica only because somebody asks for it. */
const GoThere = ({
  replica,
  url,
  onDone,
}: {
  readonly replica: string;
  readonly url: string;
  readonly onDone: () => void;
}) => {
  const serving = useServing();
  const [state, setState] = useState<'idle' | 'busy' | 'failed'>('idle');
  const go = async (): Promise<void> => {
    setState('busy');
    const isThere = await serving.use(url);
    setState(isThere ? 'idle' : 'failed');
    if (isThere) onDone();
  };
  return (
    <>
      <Button look="primary" busy={state === 'busy'} onClick={() => void go()}>
        Open on {replica}
      </Button>
      {state === 'failed' && (
        <p role="alert" className="basis-full text-critical">
          {replica} is not ready, or your browser cannot reach {url}.
        </p>
      )}
    </>
  );
};
