/* offers.h - lists the commands from which a user can choose if several versions could be meant.
 *
 * Threading: call these functions from the main thread only. They block on the mount.
 */
#pragma once

#include "fs/cli/common/error.h"
#include "fs/cli/history/when/timeline.h"

/* The commands that an ambiguous command offers instead of acting. */
typedef struct {
  json_t *choices;
  GString *text;
  CliReason reason; /* Why the user must choose. At first, it is CLI_REASON_SEVERAL_VERSIONS. */
} CliOffers;

CliOffers cli_offers_new(void);
void cli_offers_clear(CliOffers *offers);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CliOffers, cli_offers_clear)
/* Offers the running command with `--at at`, and describes it by its time and `what`. Returns the new
 * choice, borrowed. */
json_t *cli_offer(CliOffers *offers, const CliHistory *history, const char *at, gint64 time_s,
                  const char *what);
/* Prints the command, the path, the message and the offers as an error. Returns CLI_FAILED. */
int cli_offers_fail(const CliOffers *offers, const CliHistory *history, const char *format, ...)
    G_GNUC_PRINTF(3, 4);

/* Offers the version of `row` under the name of `at`. */
void cli_offer_row(CliOffers *offers, const CliHistory *history, const QfsTimelineRow *row,
                   const CliState *at);
/* Offers the newest versions whose content differs from that of `live`, up to the first after `time_s`. */
void cli_offer_versions(CliOffers *offers, const CliHistory *history, const CliFile *live,
                        gint64 time_s);
/* Offers the revision at `when`, unless one of the `count` rows has that version. The rows lack the versions
 * before an append or a change in place, because the trash does not keep those. */
void cli_offer_revision(CliOffers *offers, const CliHistory *history, CliWhen when,
                        const QfsTimelineRow *rows, guint count);
/* Returns TRUE if the command would replace only one hard link of a file with the version `at`. */
gboolean cli_cuts_hard_link(const CliHistory *history, const CliState *at);
