'use client';

import { useState } from 'react';
import { usePageContext } from '../../components/page-context';
import { useQueryFlag } from '../../lib/use-query-params';
import type { MenuAction } from '../../ui/action-menu';
import { type OperationTarget, StartOperationDialog } from './operation-dialogs';
import { ReplaceHostDialog } from './replace-dialog';

const LABELS = { maintenance: 'Start host maintenance…', update: 'Update host…', reboot: 'Reboot host…' } as const;

/**
 * Returns a function that lists the menu actions of a host's operating system. Render `dialog` once on the page.
 * `?replace=1` opens the replacement of `pageHost`.
 */
export const useHostActions = (pageHost?: string) => {
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const [target, setTarget] = useState<OperationTarget | null>(null);
  const [selected, setReplaced] = useState<string | null>(null);
  const [isLinked, setIsLinked] = useQueryFlag('replace');
  const replaced = selected ?? (isLinked ? pageHost : undefined);
  const close = (): void => {
    if (isLinked) setIsLinked(false);
    setReplaced(null);
  };
  return {
    getActions: (name: string): MenuAction[] => [
      ...(['maintenance', 'update', 'reboot'] as const).map((kind) => ({
        label: LABELS[kind],
        group: 'Host',
        disabledReason,
        onSelect: () => setTarget({ kind, name }),
      })),
      { label: 'Replace host…', group: 'Host', disabledReason, onSelect: () => setReplaced(name) },
    ],
    dialog: (
      <>
        {target && <StartOperationDialog target={target} onClose={() => setTarget(null)} />}
        {replaced !== undefined && <ReplaceHostDialog name={replaced} onClose={close} />}
      </>
    ),
  };
};
