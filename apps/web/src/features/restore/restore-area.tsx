'use client';

import { useQuery } from '@tanstack/react-query';
import { useCallback, useEffect, useState } from 'react';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { capitalise } from '../../lib/format';
import { restoreMemory } from '../../lib/restore-memory';
import { useAddressQuery } from '../../lib/use-address-query';
import { Notice } from '../../ui/notice';
import { isOver } from './describe-restore';
import { restoreStatusQuery } from './restore-queries';

const dialog = createLazyDialog(() => import('./restore-dialog').then((file) => file.RestoreDialog));
const panel = createLazyDialog(() => import('./restore-panel').then((file) => file.RestorePanel));

/** `before`: the newest restore at the click. */
type Asked = { readonly name: string; readonly before: string | null };

/** The end of a session may be heard of after the end of the restore that ended it. */
const KEEP_MS = 10_000;

/**
 * The restore that runs, or the last one; and over the page, when the address says `?restore=`, the dialog that begins one. The address says so until the
 * click: who reloads the page then, or signs in again, is shown what came of it, and asked for no second one.
 */
export const RestoreArea = () => {
  const [address, changeAddress] = useAddressQuery();
  const [asked, setAsked] = useState<Asked | null>(null);
  usePreloadDialogs(dialog, panel);
  const query = useQuery(restoreStatusQuery(useTRPC()));
  const restore = query.data?.restore ?? null;
  const refused = query.data?.refused ?? null;
  const isRunning = restore !== null && !isOver(restore);
  const mark = isRunning ? restore.id : null;
  const name = restore?.name ?? null;
  const isKnown = query.data !== undefined;
  useEffect(() => {
    if (!isKnown) return;
    if (mark !== null) return restoreMemory.write({ id: mark, name });
    const timer = setTimeout(() => restoreMemory.write(null), KEEP_MS);
    return () => clearTimeout(timer);
  }, [isKnown, mark, name]);
  const inAddress = address.get('restore');
  const close = useCallback((): void => {
    setAsked(null);
    changeAddress({ restore: null });
  }, [changeAddress]);
  const hasBegun = isRunning || (asked !== null && restore !== null && restore.id !== asked.before);
  useEffect(() => {
    if (hasBegun && (asked !== null || inAddress !== null)) close();
  }, [hasBegun, asked, inAddress, close]);
  const wanted = hasBegun ? null : (inAddress ?? asked?.name ?? null);
  const onAsked = (): void => {
    if (wanted !== null) setAsked({ name: wanted, before: restore?.id ?? null });
    changeAddress({ restore: null });
  };
  return (
    <>
      {refused !== null && (
        <Notice tone="warning" title="The restore was rejected, and no data was changed">
          <p className="wrap-anywhere">
            {refused.by} requested{' '}
            {refused.name === null ? 'an undo of the previous restore' : `a restore from ${refused.name}`} at{' '}
            <TimeText at={refused.at} />. {capitalise(refused.reason)}.
          </p>
        </Notice>
      )}
      {restore !== null && <panel.Part restore={restore} isSilent={query.isError || query.failureCount > 0} />}
      {wanted !== null && <dialog.Part key={wanted} name={wanted} onClose={close} onAsked={onAsked} />}
    </>
  );
};
