import { useQuery, useQueryClient } from '@tanstack/react-query';
import { requestWarningsQuery, setRequestWarnings } from '../../lib/request-warnings';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';

/** Shows the warnings that the API returned for the user's last change of each of these VMs. */
export const VmRequestWarnings = ({ names }: { readonly names: readonly string[] }) => {
  const queryClient = useQueryClient();
  const entries = Object.entries(useQuery(requestWarningsQuery).data ?? {});
  return entries
    .filter(([name, warnings]) => names.includes(name) && warnings.length > 0)
    .map(([name, warnings]) => (
      <Notice
        key={name}
        tone="warning"
        role="status"
        title={`Check the settings of ${name}`}
        actions={
          <Button size="small" onClick={() => setRequestWarnings(queryClient, name, [])}>
            Dismiss
          </Button>
        }
      >
        {warnings.map(({ message }) => (
          <p key={message} className="wrap-anywhere">
            {message}
          </p>
        ))}
      </Notice>
    ));
};
