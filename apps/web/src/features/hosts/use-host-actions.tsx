'use client';

import { useState } from 'react';
import { usePageContext } from '../../components/page-context';
import type { MenuAction } from '../../ui/action-menu';
import { type OperationTarget, StartOperationDialog } from './operation-dialogs';
import { ReplaceHostDialog } from './replace-dialog';

const LABELS = { maintenance: 'Start host maintenance…', update: 'Update host…', reboot: 'Reboot host…' } as const;

/** Returns a function that lists the menu actions of a host's operating system. Render `dialog` once on the page. */
export const useHostActions = () => {
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const [target, setTarget] = useState<OperationTarget | null>(null);
  const [replaced, setReplaced] = useState<string | null>(null);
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
        {replaced !== null && <ReplaceHostDialog name={replaced} onClose={() => setReplaced(null)} />}
      </>
    ),
  };
};
