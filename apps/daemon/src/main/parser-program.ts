/** The entry point of a parser process. Every parser that the daemon uses must be listed here. */
import { certificateUploadParser } from '@quorate/pki/certificate-upload';
import { checksumsParser, listingParser } from '../modules/storage/catalogs/parsers';
import { seedParser } from '../modules/vms/cloud-init/settings';
import { serveParsers } from '../platform/parsing/serve-parsers';

serveParsers([seedParser, listingParser, checksumsParser, certificateUploadParser]);
