/** The error codes of TLS certificates. `cluster-codes.ts` includes them. */
import { advice, step } from '../steps/advice';
import type { ErrorDefinition } from './error-definition';

export const certificateErrors = {
  ACME_CLIENT_MISSING: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: 'Install certbot and the plugin for your DNS provider on every control plane host. No restart is required.',
  },
  ACME_PORT_UNAVAILABLE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: 'Stop the program or load balancer that uses the port, change listeners.public.acme_port, or use DNS-01.',
  },
  ACME_ORDER_FAILED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: advice`Quorate retries automatically. After you fix the cause, run ${step('renew-certificate')} to retry now.`,
  },
  CERTIFICATE_PASSWORD_WRONG: {
    http: 400,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy: 'Enter the password with which the file was exported. In a script, use --password-stdin.',
  },
  CERTIFICATE_UNUSABLE: {
    http: 400,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy: 'Upload one server certificate together with its chain and its own private key.',
  },
  CERT_INVALID: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'Delete the invalid certificate file and restart quorated, which issues a new certificate.',
  },
} as const satisfies Record<string, ErrorDefinition>;
