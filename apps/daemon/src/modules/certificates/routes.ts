import { acmeRouter, uploadedCertificateRouter } from './acme/router';
import { caRouter, certificatesRouter } from './ca-router';
import { recoveryKitRouter } from './recovery-kit-router';

/** The tRPC routers of the certificates module, by the name under which the API serves them. */
export const certificatesRoutes = {
  certificates: certificatesRouter,
  acme: acmeRouter,
  uploadedCertificate: uploadedCertificateRouter,
  ca: caRouter,
  recoveryKit: recoveryKitRouter,
};
