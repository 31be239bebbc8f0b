'use client';

import { CertificatesPage } from '../../features/certificates/certificates-page';
import { AppFrame } from '../app-frame';

/** Every certificate with the time it has left. */
export const CertificatesRoute = () => (
  <AppFrame
    title="Certificates"
    description="View the cluster's TLS certificates, their expiry dates and how they are renewed."
  >
    {() => <CertificatesPage />}
  </AppFrame>
);
