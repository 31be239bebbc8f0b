/** The entry point of a parser process. Every parser that the daemon uses must be listed here. */
import { certificateUploadParser } from '@quorate/pki/certificate-upload';
import { checksumsParser, listingParser } from '../modules/compute/catalogs/parsers';
import { seedParser } from '../modules/compute/cloud-init/settings';
import { serveParsers } from '../platform/parsing/serve-parsers';

serveParsers([seedParser, listingParser, checksumsParser, certificateUploadParser]);
