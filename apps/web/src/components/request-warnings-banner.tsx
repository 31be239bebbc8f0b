'use client';

import { useQuery, useQueryClient } from '@tanstack/react-query';
import { requestWarningsQuery, setRequestWarnings } from '../lib/request-warnings';
import { Button } from '../ui/button';
import { StatusMessage } from './status-line';

/** Shows the warnings that the API returned for successful changes. */
export const RequestWarningsBanner = () => {
  const queryClient = useQueryClient();
  const entries = Object.entries(useQuery(requestWarningsQuery).data ?? {}).filter(([, list]) => list.length > 0);
  return entries.map(([name, warnings]) => {
    const dismiss = (
      <Button size="small" onClick={() => setRequestWarnings(queryClient, name, [])}>
        Dismiss
      </Button>
    );
    return (
      <StatusMessage
        topic="change"
        key={name}
        tone="warning"
        role="status"
        title={`Check the settings of ${name}`}
        actions={dismiss}
      >
        {warnings.map(({ message }) => (
          <p key={message} className="wrap-anywhere">
            {message}
          </p>
        ))}
      </StatusMessage>
    );
  });
};
