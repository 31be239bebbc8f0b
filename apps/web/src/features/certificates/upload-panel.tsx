import type { UploadedCertificate } from '@quorate/core/api/certificates';
import { useQuery } from '@tanstack/react-query';
import { Trash2, Upload } from 'lucide-react';
import { useState } from 'react';
import { useNow } from '../../components/clock';
import { FailureNotice } from '../../components/failure-notice';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { usePageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { capitalizeSentence } from '../../lib/format';
import { LIVE_SLOW } from '../../lib/query-options';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { Countdown, FingerprintText, Hosts } from './certificate-facts';

const uploadDialog = createLazyDialog(() => import('./upload-dialogs').then((file) => file.UploadCertificateDialog));
const deleteDialog = createLazyDialog(() => import('./upload-dialogs').then((file) => file.DeleteCertificateDialog));

/** Shows the uploaded certificate. The URL parameter `certificate` (`upload`, `delete`) opens a dialog. */
export const UploadPanel = () => {
  const trpc = useTRPC();
  const query = useQuery(trpc.uploadedCertificate.get.queryOptions(undefined, LIVE_SLOW));
  const rejection = query.data?.rejection ? capitalizeSentence(query.data.rejection) : null;
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const nowMs = useNow();
  const [searchParams, updateSearchParams] = useQueryParams();
  usePreloadDialogs(uploadDialog);
  const certificate = query.data?.certificate;
  // Only the response to an upload names the parts that were left out.
  const [upload, setUpload] = useState<UploadedCertificate>();
  const isCurrent = upload?.certificate?.fingerprint === certificate?.fingerprint;
  const warnings = [...new Set((isCurrent ? upload : query.data)?.warnings)];
  const dialog = searchParams.get('certificate');
  const open = (name: string | null) => () => updateSearchParams({ certificate: name });
  return (
    <Panel
      title="Uploaded certificate"
      note="For DNS names only, not for IP addresses"
      actions={
        <>
          <Button size="small" icon={Upload} disabledReason={disabledReason ?? rejection} onClick={open('upload')}>
            Upload certificate
          </Button>
          {certificate && (
            <Button size="small" icon={Trash2} disabledReason={disabledReason} onClick={open('delete')}>
              Delete
            </Button>
          )}
        </>
      }
    >
      {query.isError && (
        <FailureNotice
          tone="warning"
          failure={toApiFailure(query.error)}
          errorTitle="Failed to load the uploaded certificate"
        />
      )}
      {query.isPending && <Skeleton className="h-5" />}
      {certificate === null && <p className="text-sm text-soft">No certificate is uploaded.</p>}
      {warnings.map((warning) => (
        <div key={warning} className="mb-3">
          <Notice tone="warning" title={warning} />
        </div>
      ))}
      {certificate && (
        <dl className="grid grid-cols-2 gap-x-6 gap-y-3 wrap-anywhere md:grid-cols-4">
          <Fact name="Names">
            <Hosts hosts={certificate.hosts} />
          </Fact>
          <Fact name="Issuer">{certificate.issuer}</Fact>
          <Fact name="Served chain">{query.data?.chain?.join(', ')}</Fact>
          <Fact name="Expires in">
            <Countdown certificate={certificate} nowMs={nowMs} />
          </Fact>
          <Fact name="Fingerprint">
            <FingerprintText certificate={certificate} certificateName="the uploaded certificate" />
          </Fact>
        </dl>
      )}
      {query.data && rejection === null && dialog === 'upload' && (
        <uploadDialog.Component hasCertificate={Boolean(certificate)} onUploaded={setUpload} onClose={open(null)} />
      )}
      {dialog === 'delete' && <deleteDialog.Component onClose={open(null)} />}
    </Panel>
  );
};
