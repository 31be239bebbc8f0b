import { Plus } from 'lucide-react';
import { usePageContext } from '../../components/page-context';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { Button } from '../../ui/button';

export const AddHostButton = () => (
  <Button
    variant="primary"
    icon={Plus}
    disabledReason={usePageContext().disabledReasonFor('admission')}
    onClick={() => navigate(pageLink('/add-host'))}
  >
    Add host
  </Button>
);
