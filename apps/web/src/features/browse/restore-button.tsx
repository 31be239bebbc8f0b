import { Undo2 } from 'lucide-react';
import { useState } from 'react';
import { usePageContext } from '../../components/page-context';
import { Button } from '../../ui/button';
import type { RestoreDialogComponent, RestoreRequest } from './restore-dialog-types';
import { getRestoreDisabledReason } from './restore-disabled-reason';

type RestoreButtonProps = RestoreRequest & {
  readonly dialog: RestoreDialogComponent;
  readonly small?: boolean;
  readonly children: string;
};

/**
 * Opens the dialog that restores records, or renders nothing if the page provides no dialog. The operator role is
 * enough, because the dialog first shows only a preview.
 */
export const RestoreButton = ({ dialog: RestoreDialog, small = false, children, ...request }: RestoreButtonProps) => {
  const { disabledReasonFor } = usePageContext();
  const [isOpen, setIsOpen] = useState(false);
  if (RestoreDialog === null) return null;
  return (
    <>
      <Button
        icon={Undo2}
        size={small ? 'small' : 'normal'}
        disabledReason={getRestoreDisabledReason(request.paths) ?? disabledReasonFor('operator')}
        onClick={() => setIsOpen(true)}
      >
        {children}
      </Button>
      {isOpen && <RestoreDialog {...request} onClose={() => setIsOpen(false)} />}
    </>
  );
};
