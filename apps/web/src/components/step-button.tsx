import { ACTIONS, type Action, isChange } from '@quorate/core/steps/actions';
import { navigate } from '../lib/navigate';
import { getStepLink } from '../lib/step-links';
import { Button } from '../ui/button';
import { usePageContext } from './page-context';

type StepButtonProps = { readonly action: Action; readonly target?: string | null };

/** Leads to the next step of an incident or a health check. Only an administrator can take one that is a change. */
export const StepButton = ({ action, target }: StepButtonProps) => {
  const { disabledReasonFor } = usePageContext();
  return (
    <Button
      size="small"
      disabledReason={isChange(action) ? disabledReasonFor('admin') : null}
      onClick={() => navigate(getStepLink(action, target).href)}
    >
      {ACTIONS[action].label}
    </Button>
  );
};
