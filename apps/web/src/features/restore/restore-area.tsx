import { isRestoreInProgress } from '@quorate/core/cluster-restore/restore/operation';
import { useQuery } from '@tanstack/react-query';
import { useCallback, useEffect, useState } from 'react';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { capitalize } from '../../lib/format';
import { restoreMarkerStorage } from '../../lib/restore-marker';
import { useQueryParams } from '../../lib/use-query-params';
import { Notice } from '../../ui/notice';
import { restoreStatusQuery } from './restore-queries';

const dialog = createLazyDialog(() => import('./restore-dialog').then((file) => file.RestoreDialog));
const panel = createLazyDialog(() => import('./restore-panel').then((file) => file.RestorePanel));
const reviewPanel = createLazyDialog(() => import('./review-panel').then((file) => file.ReviewPanel));

/**
 * A restore that the user has requested. `previousRestoreId` identifies the latest restore at that time, so that the
 * new restore can be recognized.
 */
type RestoreRequest = { readonly name: string; readonly previousRestoreId: string | null };

/**
 * How long the restore marker is kept after the restore finishes. The sign-out that the restore caused may be noticed
 * only later, and the sign-in page needs the marker to explain it.
 */
const MARKER_RETENTION_MS = 10_000;

/**
 * Shows the running or most recent cluster restore, and the dialog that starts a restore if the URL has `?restore=`.
 *
 * The parameter is removed when the user confirms. A user who then reloads the page or signs in again sees the result
 * and is not prompted to restore again.
 */
export const RestoreArea = () => {
  const [searchParams, updateSearchParams] = useQueryParams();
  const [request, setRequest] = useState<RestoreRequest | null>(null);
  usePreloadDialogs(dialog, panel, reviewPanel);
  const query = useQuery(restoreStatusQuery(useTRPC()));
  const restore = query.data?.restore ?? null;
  const rejection = query.data?.refused ?? null;
  const review = query.data?.review ?? null;
  const isRunning = restore !== null && isRestoreInProgress(restore);
  const runningRestoreId = isRunning ? restore.id : null;
  const name = restore?.name ?? null;
  const isLoaded = query.data !== undefined;
  useEffect(() => {
    if (!isLoaded) return;
    if (runningRestoreId !== null) return restoreMarkerStorage.write({ id: runningRestoreId, name });
    const timer = setTimeout(() => restoreMarkerStorage.write(null), MARKER_RETENTION_MS);
    return () => clearTimeout(timer);
  }, [isLoaded, runningRestoreId, name]);
  const nameInUrl = searchParams.get('restore');
  const close = useCallback((): void => {
    setRequest(null);
    updateSearchParams({ restore: null });
  }, [updateSearchParams]);
  const hasStarted = isRunning || (request !== null && restore !== null && restore.id !== request.previousRestoreId);
  useEffect(() => {
    if (hasStarted && (request !== null || nameInUrl !== null)) close();
  }, [hasStarted, request, nameInUrl, close]);
  const dialogBackupName = hasStarted ? null : (nameInUrl ?? request?.name ?? null);
  const onRequested = (): void => {
    if (dialogBackupName !== null) setRequest({ name: dialogBackupName, previousRestoreId: restore?.id ?? null });
    updateSearchParams({ restore: null });
  };
  return (
    <>
      {rejection !== null && (
        <Notice tone="warning" title="The restore was rejected, and no data was changed">
          <p className="wrap-anywhere">
            {rejection.by} requested{' '}
            {rejection.name === null ? 'an undo of the previous restore' : `a restore from ${rejection.name}`} at{' '}
            <TimeText at={rejection.at} />. {capitalize(rejection.reason)}.
          </p>
        </Notice>
      )}
      {restore !== null && (
        <panel.Component restore={restore} isUnreachable={query.isError || query.failureCount > 0} />
      )}
      {review !== null && !isRunning && <reviewPanel.Component review={review} />}
      {dialogBackupName !== null && (
        <dialog.Component key={dialogBackupName} name={dialogBackupName} onClose={close} onRequested={onRequested} />
      )}
    </>
  );
};
