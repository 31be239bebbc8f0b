/** The entry point of a parser process. Every parser that the daemon uses must be listed here. */
import { checksumsParser, listingParser } from '../modules/compute/catalogs/parsers';
import { seedParser } from '../modules/compute/cloud-init/settings';
import { serveParsers } from '../platform/parsing/serve-parsers';

serveParsers([seedParser, listingParser, checksumsParser]);
