import { useCallback, useEffect, useRef, useState } from 'react';
import { useApi } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { idleSearch, type RecordSearch, withFailure, withResponse, withStart, withStop } from './record-search';

export type FindRecord = RecordSearch & { readonly start: (fromName: string) => void; readonly stop: () => void };

/**
 * Searches backups for a record, newest first. Each backup is a separate request, so that the user sees the progress
 * and can stop the search. Unmounting aborts the search.
 */
export const useFindRecord = (path: string): FindRecord => {
  const api = useApi();
  const [search, setSearch] = useState(idleSearch);
  const activeController = useRef<AbortController | null>(null);
  useEffect(() => () => activeController.current?.abort(), []);

  const start = useCallback(
    (fromName: string): void => {
      activeController.current?.abort();
      const controller = new AbortController();
      activeController.current = controller;
      setSearch((previous) => withStart(previous, fromName));
      const run = async (): Promise<void> => {
        for (let name: string | null = fromName; name !== null && !controller.signal.aborted;) {
          const response = await api.browse.lastSeen.query({ name, path, limit: 1 }, { signal: controller.signal });
          if (controller.signal.aborted) return;
          setSearch((previous) => withResponse(previous, response));
          name = response.found === null ? response.nextName : null;
        }
      };
      run().catch((error: unknown) => {
        if (!controller.signal.aborted) setSearch((previous) => withFailure(previous, toApiFailure(error)));
      });
    },
    [api, path],
  );
  const stop = useCallback((): void => {
    activeController.current?.abort();
    setSearch(withStop);
  }, []);
  return { ...search, start, stop };
};
