import { CertificatesPage } from '../../features/certificates/certificates-page';
import { AppFrame } from '../app-frame';

/** The Certificates page, which lists all TLS certificates with their expiry dates. */
export const CertificatesRoute = () => <AppFrame title="Certificates">{() => <CertificatesPage />}</AppFrame>;
