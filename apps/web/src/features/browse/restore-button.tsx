'use client';

import { Undo2 } from 'lucide-react';
import { useState } from 'react';
import { useFrame } from '../../components/frame';
import { Button } from '../../ui/button';
import type { RestorePart, RestoreWish } from './restore-part';
import { restoreRefusal } from './restore-refusal';

type RestoreButtonProps = RestoreWish & {
  readonly part: RestorePart;
  readonly small?: boolean;
  readonly children: string;
};

/** Opens the dialog that brings records back, where the page has one: what it would do may be seen by whoever may look. */
export const RestoreButton = ({ part: Part, small = false, children, ...wish }: RestoreButtonProps) => {
  const { refusalFor } = useFrame();
  const [isOpen, setIsOpen] = useState(false);
  if (Part === null) return null;
  return (
    <>
      <Button
        icon={Undo2}
        size={small ? 'small' : 'normal'}
        disabledReason={restoreRefusal(wish.paths) ?? refusalFor('operator')}
        onClick={() => setIsOpen(true)}
      >
        {children}
      </Button>
      {isOpen && <Part {...wish} onClose={() => setIsOpen(false)} />}
    </>
  );
};
