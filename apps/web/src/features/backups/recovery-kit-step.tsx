import { useQuery } from '@tanstack/react-query';
import { LifeBuoy } from 'lucide-react';
import { useState } from 'react';
import { RecoveryKitDialog } from '../../components/recovery-kit/recovery-kit-dialog';
import { recoveryKitQuery } from '../../components/recovery-kit/recovery-kit-query';
import { useTRPC } from '../../lib/api-context';
import { useSessionState } from '../../lib/session/session-context';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';

/**
 * The step of the policy form that has the user save a recovery kit before a new object store is used.
 *
 * @returns `isPending` is true until a current kit exists. The form renders `content` outside its `form` element.
 */
export const useRecoveryKitStep = (isNewBucket: boolean) => {
  const { data, isError } = useQuery({ ...recoveryKitQuery(useTRPC()), enabled: isNewBucket });
  const session = useSessionState();
  const user = session.phase === 'signed-in' ? session.user : null;
  const [isOpen, setIsOpen] = useState(false);
  const isPending = isNewBucket && data?.problem !== null;
  const action = (
    <Button
      size="small"
      icon={LifeBuoy}
      disabledReason={user === null ? 'Sign in with a user account. API tokens cannot create recovery kits.' : null}
      onClick={() => setIsOpen(true)}
    >
      Create recovery kit
    </Button>
  );
  return {
    isPending,
    content: (
      <>
        {isPending && (data !== undefined || isError) && (
          <Notice tone="warning" title="Save a recovery kit first">
            <p>
              Backups in the object store are encrypted. If all hosts are lost, you can restore them only with a current
              recovery kit and its passphrase.
            </p>
            <div>{action}</div>
          </Notice>
        )}
        {isOpen && user && <RecoveryKitDialog hasPassword={user.hasPassword} onClose={() => setIsOpen(false)} />}
      </>
    ),
  };
};
