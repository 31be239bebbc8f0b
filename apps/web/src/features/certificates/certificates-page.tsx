'use client';

import { useQuery } from '@tanstack/react-query';
import { RefreshCw } from 'lucide-react';
import { Suspense } from 'react';
import { useNow } from '../../components/clock';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { formatList, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { CaPanel } from './ca-panel';
import { CertificateList } from './certificate-list';
import { certificatesQuery } from './certificates-query';
import { ExpiryAxis } from './expiry-axis';
import { recoveryKitPanel, rotationPanel } from './panel-parts';
import { distinctCas, expiryTone, sortByExpiry, splitByHorizon } from './plan-expiry';

/** Every certificate of every replica with the time it has left, the CA first. */
export const CertificatesPage = () => {
  const { status } = useFrame();
  const query = useQuery(certificatesQuery(useTRPC()));
  const nowMs = useNow();
  const failure = query.isError && (
    <FailureNotice
      tone="warning"
      failure={readFailure(query.error)}
      what={query.data ? 'Failed to refresh the certificates' : 'Failed to load the certificates'}
    />
  );
  if (!query.data)
    return (
      <>
        {failure}
        {query.isPending && <Skeleton className="h-40" />}
        {query.isPending && <Skeleton className="h-80" />}
      </>
    );
  const { replicas } = query.data;
  const certificates = sortByExpiry(replicas);
  const silent = replicas
    .filter((replica) => replica.certificates === null)
    .map(({ name, memberId }) => (name === '' ? memberId : name));
  const horizon = splitByHorizon(certificates, nowMs);
  const worrying = certificates.filter((one) => expiryTone(one, Date.parse(one.notAfter) - nowMs) !== 'ok');
  return (
    <>
      {failure}
      {status.healthChecks
        .filter(
          ({ code }) =>
            code === 'CERTIFICATE_EXPIRING' ||
            code === 'TLS_FILES_INVALID' ||
            code === 'CA_KEY_MISSING' ||
            code === 'CA_ROTATION_RUNNING',
        )
        .map((condition) => (
          <Notice key={`${condition.code} ${condition.evidence}`} tone={condition.severity} title={condition.title}>
            <p>{condition.why}</p>
            <p className="text-soft">{condition.evidence}</p>
            <p>{condition.remedy}</p>
          </Notice>
        ))}
      {silent.length > 0 && (
        <Notice tone="warning" role="status" title={`${formatList(silent)} did not respond`}>
          <p>The list below includes only the replicas that responded. The dashboard retries every minute.</p>
        </Notice>
      )}
      <CaPanel
        cas={distinctCas(replicas)}
        fingerprint={status.caFingerprint}
        isReplaced={status.healthChecks.some(({ code }) => code === 'CA_ROTATION_RUNNING')}
        nowMs={nowMs}
      />
      <Suspense fallback={<Skeleton className="h-40" />}>
        <recoveryKitPanel.Part />
        <rotationPanel.Part />
      </Suspense>
      <Panel
        title="Replica certificates"
        note={
          worrying.length === 0
            ? `${formatPlural(certificates.length, 'certificate')}, none expiring soon`
            : `${formatPlural(worrying.length, 'certificate')} expired or expiring soon`
        }
        flush
        actions={
          <Button size="small" icon={RefreshCw} busy={query.isFetching} onClick={() => void query.refetch()}>
            Refresh
          </Button>
        }
      >
        <div className="flex flex-col gap-2 border-b border-line p-4">
          <ExpiryAxis certificates={horizon.drawn} nowMs={nowMs} />
          <p className="text-xs text-faint">
            Each dot marks the expiration date of a certificate. The thick line before a dot is the automatic renewal
            period. The vertical line marks today.
            {horizon.laterCount > 0 &&
              ` The chart omits ${formatPlural(horizon.laterCount, 'long-lived certificate')}, which you can find in the table.`}
          </p>
        </div>
        <CertificateList certificates={certificates} nowMs={nowMs} />
      </Panel>
    </>
  );
};
