/* SPDX-License-Identifier: MIT */
#include "service/explain.h"

#include "base/logger.h"
#include "mesh/loop/module.h"
#include "zmqnet_health.h"

static constexpr uint32_t HEALTH_TIMEOUT_MS = 1000;
static constexpr size_t REMEDIES_MAX = 3;

void zn_service_explain_wait(zmqnet_node *node)
{
    const struct zn_logger *logger = zn_node_logger(node);
    zmqnet_health *health = nullptr;
    if (zmqnet_health_get(node, nullptr, HEALTH_TIMEOUT_MS, &health) != 0)
        return;
    if (health->problems_n > 0)
        zn_logger_write(logger, ZMQNET_LEVEL_WARN, "service.waiting", "%s", health->summary);
    /* A remedy may need a whole line. */
    for (size_t i = 0; i < health->problems_n && i < REMEDIES_MAX; i++)
        zn_logger_write(logger, ZMQNET_LEVEL_WARN, "service.waiting", "%s",
                        zmqnet_health_problem(health, i)->remedy);
    zmqnet_health_free(&health);
}
