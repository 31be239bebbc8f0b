import { Download, X } from 'lucide-react';
import { useEffect, useRef, useState } from 'react';
import { useApi } from '../../lib/api-context';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';
import { formatCount } from '../../lib/format';
import { saveFile } from '../../lib/save-file';
import { Button } from '../../ui/button';
import { type AuditFilter, isEmptyAuditFilter } from './audit-filter';
import { exportAudit } from './audit-queries';

type AuditExportProps = {
  readonly filter: AuditFilter;
  readonly onFailure: (failure: ApiFailure | null) => void;
};

/** A button that downloads the matching entries as NDJSON. It shows the progress and can cancel the export. */
export const AuditExport = ({ filter, onFailure }: AuditExportProps) => {
  const api = useApi();
  const [searched, setSearched] = useState<number | null>(null);
  const running = useRef<AbortController | null>(null);
  useEffect(() => () => running.current?.abort(), []);

  const start = async (): Promise<void> => {
    const stop = new AbortController();
    running.current = stop;
    setSearched(0);
    onFailure(null);
    try {
      save(await exportAudit(api, filter, { signal: stop.signal, onProgress: setSearched }));
    } catch (error) {
      if (!stop.signal.aborted) onFailure(toApiFailure(error));
    } finally {
      setSearched(null);
    }
  };
  if (searched !== null)
    return (
      <Button size="small" icon={X} onClick={() => running.current?.abort()}>
        Cancel export ({formatCount(searched)} entries read)
      </Button>
    );
  return (
    <Button size="small" icon={Download} onClick={() => void start()}>
      {isEmptyAuditFilter(filter) ? 'Export audit log' : 'Export matching changes'}
    </Button>
  );
};

const save = (blob: Blob): void => saveFile(`audit-${new Date().toISOString().slice(0, 10)}.ndjson`, blob);
